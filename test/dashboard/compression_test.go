package dashboard

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/internal/wait"
)

// The Memory tab has the estimate while compression is off, and the saving while it is on.
func TestMemoryTabShowsCompression(t *testing.T) {
	t.Parallel()
	s := startServer(t, here, true, "--enable-debug-command", "yes")
	p := startPage(t, "--connect", s.address())
	p.awaitWell(group(s.address()))
	s.want("OK", "DEBUG", "POPULATE", "20000", "key", "400")
	if report := fmt.Sprint(p.rows(s.address(), "memory")); !strings.Contains(report, "would save about") {
		t.Errorf("no estimate in %s", report)
	}
	s.want("OK", "CONFIG", "SET", "value-compression", "yes", "maxmemory", "7mb")
	wait.For(t, "a saving in the first table", func() bool {
		row := p.rows(s.address(), "memory")[0]
		return len(row) == 4 && row[2] != "0" && row[3] != "0" && row[0] != row[1]
	})
}

func TestBrowserShowsCompression(t *testing.T) {
	needBrowser(t)
	s := startServer(t, here, true, "--enable-debug-command", "yes")
	s.want("OK", "DEBUG", "POPULATE", "20000", "key", "400")
	b := openBrowser(t, startPage(t, "--connect", s.address()))
	b.click(s.address())
	b.click("Memory")
	b.sees("would save about")
	b.review("compression-estimate")
	b.click("INFO")
	s.want("OK", "CONFIG", "SET", "value-compression", "yes", "maxmemory", "7mb")
	b.click("Memory")
	b.sees("Compressed values")
	b.reviewBoth("compression")
}
