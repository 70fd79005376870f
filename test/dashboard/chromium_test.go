package dashboard

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/internal/child"
	"kvorum/internal/wait"
)

// browser is a chromium with one tab. Its debugging protocol is JSON on two pipes, with a zero byte behind each message.
type browser struct {
	t        *testing.T
	requests *os.File
	replies  chan message
	session  string
	lastID   int

	mu        sync.Mutex
	faults    []string // errors of scripts, and whatever the page must never cause
	wireBytes int      // size of the first answer from each URL but the stream: how many more follow depends on the time
}

type message struct {
	ID     int
	Method string
	Params json.RawMessage
	Result json.RawMessage
	Error  *struct{ Message string }
}

func needBrowser(t *testing.T) {
	t.Helper()
	if os.Getenv("KVORUM_BROWSER") == "" {
		t.Skip("needs KVORUM_BROWSER=1 and chromium: make dashboard")
	}
}

// openBrowser shows a page in a wide window, in English and in dark colours. The test fails if a script of the page does.
func openBrowser(t *testing.T, p *page, flags ...string) *browser {
	t.Helper()
	in, requests, err := os.Pipe()
	replies, out, err2 := os.Pipe()
	profile, err3 := os.MkdirTemp("", "chromium")
	if err := cmp.Or(err, err2, err3); err != nil {
		t.Fatal(err)
	}
	flags = append(flags, "--headless", "--remote-debugging-pipe", "--user-data-dir="+profile, "--lang=en-US", "--no-first-run", "--disable-gpu", "--disable-dev-shm-usage",
		"--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-extensions", "--disable-default-apps", "--disable-breakpad",
		"--no-pings", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--password-store=basic", "--hide-scrollbars")
	if os.Getuid() == 0 {
		flags = append(flags, "--no-sandbox") // chromium has no sandbox for root
	}
	cmd := exec.Command("chromium", append(flags, "about:blank")...)
	cmd.ExtraFiles, cmd.Env = []*os.File{in, out}, []string{"HOME=" + profile, "PATH=" + os.Getenv("PATH")}
	process, err := child.Start(cmd, &child.Log{})
	if err := cmp.Or(err, in.Close(), out.Close()); err != nil {
		t.Fatal(err)
	}
	b := &browser{t: t, requests: requests, replies: make(chan message, 1)}
	go b.read(replies)
	t.Cleanup(func() {
		_ = requests.Close() // the browser ends when its pipe does
		select {
		case <-process.Done():
		case <-time.After(time.Minute):
			process.End(time.Minute, false)
		}
		wait.For(t, "the browser has left its folder", func() bool { return os.RemoveAll(profile) == nil })
		b.mu.Lock()
		defer b.mu.Unlock()
		for _, fault := range b.faults {
			t.Error(fault)
		}
	})
	var target struct{ TargetID, SessionID string }
	b.call("Target.createTarget", fields{"url": "about:blank"}, &target)
	b.call("Target.attachToTarget", fields{"targetId": target.TargetID, "flatten": true}, &target)
	b.session = target.SessionID
	for _, domain := range []string{"Runtime", "Page", "Log", "Network"} {
		b.call(domain+".enable", fields{}, nil)
	}
	b.call("Emulation.setFocusEmulationEnabled", fields{"enabled": true}, nil)
	b.emulate(wide, "dark")
	b.call("Page.navigate", fields{"url": p.url}, nil)
	return b
}

func (b *browser) read(pipe *os.File) {
	defer close(b.replies)
	defer pipe.Close()
	firstRequests := map[string]string{} // IDs by URL
	for r := bufio.NewReader(pipe); ; {
		data, err := r.ReadBytes(0)
		var m message
		if err != nil || json.Unmarshal(data[:len(data)-1], &m) != nil {
			return
		}
		if m.ID != 0 {
			b.replies <- m
			continue
		}
		b.mu.Lock()
		switch m.Method {
		case "Network.requestWillBeSent":
			var sent struct {
				RequestID string
				Request   struct{ URL string }
			}
			_ = json.Unmarshal(m.Params, &sent)
			if url := sent.Request.URL; firstRequests[url] == "" && !strings.HasSuffix(url, "/api/stream") {
				firstRequests[url] = sent.RequestID
			}
		case "Network.dataReceived", "Network.responseReceived":
			var got struct {
				RequestID         string
				EncodedDataLength int
				Response          struct{ EncodedDataLength int }
			}
			_ = json.Unmarshal(m.Params, &got)
			if slices.Contains(slices.Collect(maps.Values(firstRequests)), got.RequestID) {
				b.wireBytes += got.EncodedDataLength + got.Response.EncodedDataLength
			}
		case "Log.entryAdded":
			if !strings.Contains(string(m.Params), `"source":"security"`) { // refused requests are logged, too
				break
			}
			fallthrough
		case "Runtime.exceptionThrown", "Page.javascriptDialogOpening":
			b.faults = append(b.faults, fmt.Sprintf("%s: %.700s", m.Method, m.Params))
		}
		b.mu.Unlock()
	}
}

func (b *browser) try(method string, params fields, result any) error {
	b.lastID++
	request := fields{"id": b.lastID, "method": method, "params": params}
	if b.session != "" {
		request["sessionId"] = b.session
	}
	data, _ := json.Marshal(request)
	if _, err := b.requests.Write(append(data, 0)); err != nil {
		b.t.Fatal(err)
	}
	reply, open := <-b.replies
	switch {
	case !open:
		b.t.Fatal("the browser has ended")
	case reply.Error != nil:
		return fmt.Errorf("%s: %s", method, reply.Error.Message)
	case result != nil:
		return json.Unmarshal(reply.Result, result)
	}
	return nil
}

func (b *browser) call(method string, params fields, result any) {
	b.t.Helper()
	if err := b.try(method, params, result); err != nil {
		b.t.Fatal(err)
	}
}

// helpers are known to each script of a test. A person reaches only what is in the open dialog, if there is one.
const helpers = `const scope = document.querySelector('dialog[open]') ?? document.body;
const all = (selector) => [...scope.querySelectorAll(selector)];
const named = (name, within = '') => all('button, a').find((e) => !e.disabled && [e.ariaLabel, e.textContent, e.querySelector('bdi')?.textContent].includes(name)
	&& (!within || e.closest('li, tr, .first')?.textContent.includes(within)));
const control = (label) => all('label').find((e) => e.querySelector('span').textContent.startsWith(label))?.control;`

// eval returns the value of an expression as text, or "" if it fails. It knows its arguments as args.
func (b *browser) eval(expression string, args ...string) string {
	list, _ := json.Marshal(args)
	var reply struct{ Result struct{ Value any } }
	script := fmt.Sprintf("((args) => { %s; return %s })(%s)", helpers, expression, list)
	if b.try("Runtime.evaluate", fields{"expression": script, "returnByValue": true, "awaitPromise": true}, &reply) != nil || reply.Result.Value == nil {
		return ""
	}
	return fmt.Sprint(reply.Result.Value)
}

func (b *browser) until(what, condition string, args ...string) {
	b.t.Helper()
	wait.For(b.t, fmt.Sprintf("%s %q", what, args), func() bool { return b.eval(condition, args...) == "true" }, func() {
		b.screenshot("failure-" + strings.ReplaceAll(b.t.Name(), "/", "-"))
		b.t.Log(b.eval("scope.innerText"))
	})
}

// click presses the button or link with a name; if within is given, the one in the problem or row that has this text.
func (b *browser) click(name string, within ...string) {
	b.t.Helper()
	b.until("a button", "(named(...args).click(), true)", append([]string{name}, within...)...)
}

// fill types a text into the field with a label, or chooses the option with this value.
func (b *browser) fill(label, text string) {
	b.t.Helper()
	b.until("a field", `(() => { const e = control(args[0]); e.focus(); e.value = args[1]; const taken = e.value === args[1];
		e.dispatchEvent(new Event('input')); e.dispatchEvent(new Event('change')); return taken; })()`, label, text)
}

// press presses a key of the keyboard.
func (b *browser) press(key string) {
	b.t.Helper()
	code := map[string]int{"Tab": 9, "Enter": 13, "Escape": 27, "ArrowUp": 38}[key]
	down := fields{"type": "keyDown", "key": key, "code": key, "windowsVirtualKeyCode": code}
	if key == "Enter" {
		down["text"] = "\r"
	}
	b.call("Input.dispatchKeyEvent", down, nil)
	b.call("Input.dispatchKeyEvent", fields{"type": "keyUp", "key": key, "code": key, "windowsVirtualKeyCode": code}, nil)
}

func (b *browser) sees(text string) {
	b.t.Helper()
	b.until("the page shows", "scope.innerText.includes(args[0])", text)
}

func (b *browser) firstLine(text string) {
	b.t.Helper()
	b.until("the first line has", "document.querySelector('h1').textContent.includes(args[0]) && document.title.includes(args[0])", text)
}

// carryOut takes the dialog of an action from its filled form to its end. A plan is out of date when the page learns of an earlier
// change after it was made; a person then asks for a new one.
func (b *browser) carryOut() {
	b.t.Helper()
	b.until("the action has ended", `(() => {
		const failure = scope.querySelector('.failure')?.textContent;
		if (scope.querySelector('.done') || failure && !failure.includes('out of date')) return true;
		if (!scope.querySelector('progress')) (named('Apply') ?? named('Show plan'))?.click();
		return false;
	})()`)
	if b.eval("!scope.querySelector('.done')") == "true" {
		b.t.Fatal(b.eval("scope.innerText"))
	}
	b.click("Close")
}

const (
	wide   = 1280
	narrow = 390
)

// emulate sets the width of the window, and the colours that the system prefers.
func (b *browser) emulate(width int, colours string) {
	b.t.Helper()
	b.call("Emulation.setDeviceMetricsOverride", fields{"width": width, "height": 820, "deviceScaleFactor": 1, "mobile": width == narrow}, nil)
	b.call("Emulation.setEmulatedMedia", fields{"features": []fields{{"name": "prefers-color-scheme", "value": colours}}}, nil)
}

// screenshot saves an image of the whole page.
func (b *browser) screenshot(name string) {
	b.t.Helper()
	dir := os.Getenv("KVORUM_PICTURES")
	if dir == "" {
		return
	}
	var size struct {
		CSSContentSize struct{ Width, Height float64 }
	}
	var shot struct{ Data []byte }
	b.eval("new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)))")
	b.call("Page.getLayoutMetrics", fields{}, &size)
	params := fields{}
	if b.eval("scope === document.body") == "true" {
		clip := fields{"x": 0, "y": 0, "width": size.CSSContentSize.Width, "height": min(size.CSSContentSize.Height, 1700), "scale": 1}
		params = fields{"captureBeyondViewport": true, "clip": clip}
	}
	b.call("Page.captureScreenshot", params, &shot)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		b.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, name+".png"), shot.Data, 0o644); err != nil {
		b.t.Fatal(err)
	}
}

// review keeps a screenshot of a view, and checks that it fits the window, that it has no untranslated key, and that a screen reader
// finds a name for each control.
func (b *browser) review(name string) {
	b.t.Helper()
	b.screenshot(name)
	if b.eval("document.documentElement.scrollWidth <= screen.width || innerWidth > 1000 && document.documentElement.scrollWidth <= innerWidth") != "true" {
		b.t.Errorf("%s is wider than the window", name)
	}
	if key := b.eval(`scope.innerText.match(/\b(problem|error|step|risk|state|figure|column|action|role|part|mode|level|event|count|one|chart|series|about|group|change|persistence)\.[a-z]+|undefined|NaN|\[object|\{\d\}/)?.[0]`); key != "" {
		b.t.Errorf("%s shows %q", name, key)
	}
	var tree struct {
		Nodes []struct {
			Ignored    bool
			Role, Name struct{ Value string }
		}
	}
	b.call("Accessibility.getFullAXTree", fields{}, &tree)
	roles := []string{"button", "link", "textbox", "searchbox", "combobox", "spinbutton", "checkbox", "image", "dialog", "progressbar"}
	for _, n := range tree.Nodes {
		if !n.Ignored && n.Name.Value == "" && slices.Contains(roles, n.Role.Value) {
			b.t.Errorf("%s has a %s without a name", name, n.Role.Value)
		}
	}
}
