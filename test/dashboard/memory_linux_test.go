package dashboard

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"kvorum/programs/dashboard/keys"
)

// peakMB returns the most memory that the dashboard has had.
func (p *page) peakMB() int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.process.Pid()))
	if err != nil {
		p.t.Fatal(err)
	}
	kB, _ := strconv.Atoi(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]))
	return kB >> 10
}

// The page shows the beginning of huge replies and values, and the dashboard does not keep the rest.
func TestMemoryIsBounded(t *testing.T) {
	t.Parallel()
	s := startServer(t, here, false)
	p := startPage(t, "--connect", s.address())
	p.awaitWell(group(s.address()))
	bounded := func(what string) {
		t.Helper()
		if peak := p.peakMB(); peak > 150 {
			t.Fatalf("after %s the dashboard has taken %d MB", what, peak)
		}
	}
	s.want("", "EVAL", `local ones = {} for i = 1, 1000 do ones[i] = 1 end
		for i = 1, 1000 do redis.call('RPUSH', 'many', unpack(ones)) end
		for i = 1, 100 do redis.call('RPUSH', 'large', i .. string.rep('x', 700000)) end`, "0")

	var answers []keys.Answer
	p.must("console", fields{"text": "LRANGE many 0 -1"}, &answers)
	if a := answers[0]; a.Failed || !strings.Contains(a.Text, `1000) "1"`) || !strings.HasSuffix(a.Text, "\n…") {
		t.Errorf("the console shows %.100q", a.Text)
	}
	bounded("a reply with a million elements")

	s.want("OK", "SET", "json", strings.Repeat("[", 60)+strings.Repeat("1,", 1_000_000)+"1"+strings.Repeat("]", 60))
	if d := p.read("json", "").Elements[0].Value; d.Format != "JSON" || !strings.HasSuffix(d.Readable, "\n…") {
		t.Errorf("the value is %q: %.100q", d.Format, d.Readable)
	}
	bounded("deeply nested JSON")

	elements := p.read("large", "").Elements
	last := elements[len(elements)-1]
	if len(elements) != 100 || last.Value.Size != 700003 || !last.Value.Cut || !strings.HasPrefix(last.Value.Text, "100xxx") {
		t.Fatalf("%d elements, the last one of %d bytes", len(elements), last.Value.Size)
	}
	bounded("a page of large elements")
	change := keys.Change{Place: keys.Place{Key: "large"}, Do: "set", Type: "list", Name: *last.Name, Old: last.Value, Value: keys.Datum{Text: "new"}}
	s.want("OK", "LSET", "large", "99", "100"+strings.Repeat("x", 699_999)+"y")
	p.refuses("changed", "change", change) // behind the part that was shown
	s.want("OK", "LSET", "large", "99", "100"+strings.Repeat("x", 700_000))
	p.must("change", change, nil)
	s.want("new", "LINDEX", "large", "99")

	s.want("1-1", "XADD", "stream", "1-1", "f", "v")
	s.want("2-1", append([]string{"XADD", "stream", "2-1"}, strings.Fields(strings.Repeat("f v ", 200_000))...)...)
	s.want("3-1", "XADD", "stream", "3-1", "f", "v")
	var ids []string
	for from, more := "", true; more && len(ids) < 4; more = from != "" {
		page := p.read("stream", from)
		for _, e := range page.Elements {
			ids = append(ids, e.Name.Text)
		}
		from = page.Next
	}
	if have := strings.Join(ids, " "); have != "3-1 2-1 1-1" {
		t.Errorf("the pages of a stream with a huge entry have %s", have)
	}
	bounded("a stream entry with many fields")

	s.want("", "EVAL", `for i = 1, 5000 do redis.call('XGROUP', 'CREATE', 'stream', i .. string.rep('g', 20000), '0') end`, "0")
	if groups := p.read("stream", "").Groups; len(groups) != 200 {
		t.Errorf("the page shows %d consumer groups", len(groups))
	}
	bounded("a stream with many consumer groups")
}
