package dashboard

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
)

// reviewBoth reviews a view in a wide window and on a phone.
func (b *browser) reviewBoth(name string) {
	b.t.Helper()
	b.emulate(narrow, "light")
	b.review(name + "-narrow")
	b.emulate(wide, "dark")
	b.review(name + "-wide")
}

// pointAt moves the mouse to the right end of the first chart within an element.
func (b *browser) pointAt(selector string) {
	b.t.Helper()
	var x, y float64
	b.until("a chart", "!!all(args[0] + ' .u-over')[0]", selector)
	place := b.eval("(({right, top}) => `${right - 3} ${top + 10}`)(all(args[0] + ' .u-over')[0].getBoundingClientRect())", selector)
	if _, err := fmt.Sscan(place, &x, &y); err != nil {
		b.t.Fatal(err)
	}
	b.call("Input.dispatchMouseEvent", fields{"type": "mouseMoved", "x": x, "y": y}, nil)
}

// Charts show the values under the pointer, and have a large view with a line for each node.
func TestBrowserCharts(t *testing.T) {
	needBrowser(t)
	s := startSite(t, true, true)
	_, b := s.open("--name", "shop")
	b.until("the tab has the name", "document.title.startsWith('shop · ') && all('header .name')[0].textContent === 'shop'")
	master := s.writer()
	repeat(t, func() {
		key := "{" + nightKey + "}" + strconv.Itoa(rand.IntN(20))
		master.ask("GET", key)
		master.ask("SET", key, strings.Repeat("x", 1000), "PX", "300")
	})
	b.until("there is a hit rate", "all('.tile').find((e) => e.textContent.includes('Hit rate')).querySelector('.big').textContent.endsWith('%')")
	b.reviewBoth("overview")
	b.pointAt(".tile")
	b.sees("Values at")
	b.click("Enlarge: Requests/s")
	b.click("Per node")
	b.until("each node has a line", "all('.legend tbody tr').length === 6")
	b.reviewBoth("chart")
	b.pointAt(".large")
	b.until("the legend has the time under the pointer", `/\d\d:\d\d/.test(all('.legend thead')[0].textContent)`)
	b.click("Close")

	b.click(master.address())
	b.sees("used_memory")
	b.reviewBoth("node")
	b.click("Configuration")
	b.fill("Filter", "maxmemory")
	b.reviewBoth("config")
	b.click("Edit: maxmemory")
	b.fill("Value", "1kb")
	b.until("only this node is selected", "control('Apply to').value === args[0]", master.address())
	const clickAt = `String(named(args[0]).dispatchEvent(Object.defineProperty(
		new MouseEvent('click', { bubbles: true, cancelable: true, detail: 1 }), 'timeStamp', { value: Number(args[1]) })))`
	b.eval(clickAt, "Show plan", "1000")
	b.sees("will evict keys or reject writes")
	b.until("Apply is enabled", "Boolean(named('Apply'))")
	if b.eval(clickAt, "Apply", "1200") != "false" {
		t.Fatal("a double click has applied the plan")
	}
	b.reviewBoth("plan-of-a-setting")
	b.click("Cancel")

	victim := master.connect()
	id, err := victim.DoChecked("CLIENT", "ID")
	if err != nil {
		t.Fatal(err)
	}
	b.click("Clients")
	b.sees("kvorum-dashboard")
	b.reviewBoth("clients")
	b.click("Kill: " + strconv.FormatInt(id.Int, 10))
	b.carryOut()
	if _, err := victim.Do("PING"); err == nil {
		t.Error("the client is still connected")
	}
	b.click("Overview")
	b.click("Migrate slots…")
	b.fill("Number of slots", "100")
	b.click("Show plan")
	b.sees("(100 in total)")
	b.until("the output of the command line is folded away", "!scope.innerText.includes('>>>')")
	b.reviewBoth("plan-of-a-migration")
}

func TestBrowserProxy(t *testing.T) {
	needBrowser(t)
	listen, _ := startProxy(t, startServer(t, here, true), startServer(t, here, true))
	b := openBrowser(t, startPage(t, "--connect", listen))
	b.firstLine("All nodes are healthy")
	ask := connectProxy(t, listen)
	repeat(t, func() { ask("GET", "item:"+strconv.Itoa(rand.IntN(3))) })
	b.reviewBoth("proxy-overview")
	b.click(listen)
	b.sees("Total requests")
	b.sees("Backend errors/s")
	b.reviewBoth("proxy")
	b.click("Latency by command")
	b.sees("p99.9")
	b.until("a hot key is shown", "scope.innerText.includes('item:') || (named('Hot keys').click(), false)")
	b.reviewBoth("proxy-hot")
}

// Each kind of value has a readable view, and an open key has an address.
func TestBrowserValues(t *testing.T) {
	needBrowser(t)
	s := startServer(t, here, true)
	s.want("2", "HSET", "login/a&b #1", "code", "123", "who", "anna")
	s.ask("HEXPIRE", "login/a&b #1", "3000", "FIELDS", "1", "code")
	s.want("1", "EXPIRE", "login/a&b #1", "20000")
	s.want("1", "PFADD", "visitors", "a", "b", "c")
	s.want("1", "GEOADD", "cities", "13.361389", "38.115556", "Palermo")
	s.want("1700049600000-0", "XADD", "jobs", "1700049600000-0", "to", "anna@example.org")
	s.want("OK", "XGROUP", "CREATE", "jobs", "mailers", "0")
	s.ask("XREADGROUP", "GROUP", "mailers", "worker-1", "STREAMS", "jobs", ">")
	p := startPage(t, "--connect", s.address())
	b := openBrowser(t, p)
	b.click("Keys")
	b.until("the list has TTL and size", `/TTL \d h\s+\d+ B/.test(all('.found')[0].innerText)`)
	b.click("login/a&b #1")
	b.sees("50 min")
	b.reviewBoth("hash")
	address := b.eval("location.href")
	b.click("Set TTL: who")
	b.fill("Seconds", "4200")
	b.click("Save")
	b.sees("70 min")

	b.click("visitors")
	b.sees("Estimated cardinality: 3")
	b.click("cities")
	b.click("Geo")
	b.sees("13.36139")
	b.reviewBoth("geo")
	b.click("jobs")
	b.sees("2023-11-1")
	b.click("mailers")
	b.sees("Pending entries of mailers")
	b.reviewBoth("stream")
	b.eval("history.back()")
	b.sees("Palermo")

	b.call("Page.navigate", fields{"url": "about:blank"}, nil)
	b.call("Page.navigate", fields{"url": address}, nil)
	b.sees("anna")

	b.click("Console")
	b.fill("Command", "help hget")
	b.click("Send")
	b.sees("HGET key field")
	b.fill("Command", "pfcou")
	b.press("Tab")
	b.until("the command is completed", "control('Command').value === 'PFCOUNT '")
	b.fill("Command", "SET a b ")
	b.sees("KEEPTTL")
	b.reviewBoth("console-help")
}

// A dialog belongs to the key for which it was opened, also if the browser's Back shows another key, or none.
func TestBrowserBackLeavesADialog(t *testing.T) {
	needBrowser(t)
	s := startServer(t, here, true)
	s.want("1", "HSET", "precious", "f", "kept")
	s.want("1", "HSET", "junk", "f", "v")
	b := openBrowser(t, startPage(t, "--connect", s.address()))
	shows := func(key string) {
		t.Helper()
		b.until("the key is open", "document.querySelector('.value h2').textContent === args[0] && !!document.querySelector('.value .about')", key)
	}
	back := func(dialog string) {
		t.Helper()
		b.click("junk")
		shows("junk")
		b.click(dialog)
		b.until("the dialog is open", "!!(window.stale = scope.closest('dialog').querySelector('form'))")
		b.eval("history.back()")
	}
	b.click("Keys")
	back("Edit: f")
	b.until("neither a key nor a dialog is open", "scope === document.body && scope.innerText.includes('Select a key')")

	b.click("precious")
	shows("precious")
	back("Delete key")
	shows("precious")
	b.until("the dialog is closed", "scope === document.body")
	// Even a dialog that is sent in spite of this keeps to its key.
	b.eval("window.stale.dispatchEvent(new Event('submit'))")
	b.until("the list has lost the key", "!!named('precious') && !named('junk')")
	shows("precious")
	s.want("kept", "HGET", "precious", "f")
}

func TestBrowserAsksBeforeItOverwritesAMember(t *testing.T) {
	needBrowser(t)
	s := startServer(t, here, true)
	s.want("2", "ZADD", "scores", "100", "anna", "5", "bob")
	b := openBrowser(t, startPage(t, "--connect", s.address()))
	b.click("Keys")
	b.click("scores")
	b.click("Edit: bob")
	b.fill("Value", "anna")
	b.click("Save")
	b.sees("This member already exists")
	b.reviewBoth("member")
	s.want("100", "ZSCORE", "scores", "anna")
	b.click("Save")
	b.sees("Elements: 1")
	s.want("5", "ZSCORE", "scores", "anna")
}

// A phone has room for the name of a field, and metrics that nobody has measured are not shown as 0.
func TestBrowserShowsOnlyWhatCanBeRead(t *testing.T) {
	needBrowser(t)
	s := startServer(t, here, true)
	s.want("1", "HSET", "article", "description", strings.Repeat("lorem ipsum ", 50))
	b := openBrowser(t, startPage(t, "--connect", s.address()))
	b.emulate(narrow, "light")
	b.click("Keys")
	b.click("article")
	b.until("the field's name takes one line", "all('.elements td.data bdi')[0].getClientRects().length === 1")
	b.review("long-field")
	b.click("Overview")
	b.sees("AOF off")
	s.kill()
	b.until("no tile has a value", `all('.big').length === 12 && all('.big').every((e) => !/\d|AOF/.test(e.textContent))`)
}

// The outcome of Apply reaches the user even if the dialog is closed, or the reply is lost.
func TestBrowserReportsLateOutcomes(t *testing.T) {
	needBrowser(t)
	s := startServer(t, here, true)
	b := openBrowser(t, startPage(t, "--connect", s.address()))
	b.eval(`window.fetch = ((send) => (url, o) => url === 'api/run' ? window.run(() => send(url, o)) : send(url, o))(fetch)`)
	b.click("Keys")
	apply := func() {
		b.click("Delete by prefix…")
		b.fill("Delete all keys that start with", "a")
		b.click("Show plan")
		b.click("Apply")
	}
	s.want("OK", "SET", "a", "1")
	b.eval(`window.run = (send) => send().then(() => { throw new Error(); })`)
	apply()
	b.sees("The action may have started")
	wait.For(t, "the key is deleted", func() bool { return s.ask("DBSIZE") == "0" })
	b.click("Close")

	s.want("OK", "SET", "a", "1")
	b.eval(`window.run = (send) => new Promise((goOn) => { window.goOn = goOn; }).then(send)`)
	apply()
	b.until("the request is under way", "!!window.goOn")
	b.click("Close")
	s.want("OK", "DEBUG", "POPULATE", "10000", "a")
	b.eval("window.goOn()")
	b.until("the refusal is on the page", "!!document.querySelector('.job .failure')")
	b.reviewBoth("missed")
}

func TestBrowserRepeatsAStopThatWasLost(t *testing.T) {
	needBrowser(t)
	s := startServer(t, here, true)
	s.want("OK", "SET", "a", "1")
	p := startPage(t, "--connect", s.address())
	b := openBrowser(t, p)
	b.eval(`window.fetch = ((send) => (url, o) => o?.body?.includes('"stop":true') && !window.lost ? (window.lost = true, Promise.reject(new Error())) : send(url, o))(fetch)`)
	b.click("Keys")
	b.click("Delete by prefix…")
	b.fill("Delete all keys that start with", "a")
	b.click("Show plan")
	s.want("OK", "CLIENT", "PAUSE", "600000", "WRITE")
	b.click("Apply")
	b.click("Stop")
	p.awaitLog("action stopped")
	s.want("OK", "CLIENT", "UNPAUSE")
}
