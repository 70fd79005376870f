package dashboard

import (
	"strings"
	"testing"

	"kvorum/internal/wait"
)

// browseBoth runs a test with a browser before kvorum, and then with one before Redis.
func browseBoth(t *testing.T, test func(t *testing.T, b *browser, s *server)) {
	needBrowser(t)
	for name, ours := range map[string]bool{"kvorum": true, "redis": false} {
		t.Run(name, func(t *testing.T) {
			s := startServer(t, here, ours)
			test(t, openBrowser(t, startPage(t, "--connect", s.address())), s)
		})
	}
}

// tick clicks the checkbox with a label.
func (b *browser) tick(label string) {
	b.t.Helper()
	b.until("a checkbox", "(control(args[0]).click(), true)", label)
}

func (b *browser) holds(label, value string) {
	b.t.Helper()
	b.until("a field has a value", "control(args[0]).value === args[1]", label, value)
}

func (b *browser) search(pattern string) {
	b.t.Helper()
	b.fill("Pattern", pattern)
	b.click("Search")
}

// openKey searches for a key, and waits until its value is shown.
func (b *browser) openKey(key string) {
	b.t.Helper()
	b.search(key)
	b.click(key)
	b.until("the key is open", "all('.value h2')[0].textContent === args[0] && all('.value .about').length === 1", key)
}

func (b *browser) save() {
	b.t.Helper()
	b.click("Save")
	b.until("the dialog is closed", "scope === document.body")
}

const escapesBox = `\xHH`

func TestBrowserEditsOnlyTheBytesThatWereEdited(t *testing.T) {
	browseBoth(t, func(t *testing.T, b *browser, s *server) {
		b.click("Keys")
		for key, c := range map[string]struct{ value, escaped string }{
			"share": {`\\server\share`, `\\\\server\\share`}, "json": {`{"p":"C:\\new 100%41"}`, `{"p":"C:\\\\new 100%41"}`}, "text": {"茶\n\\x00", "茶\n\\\\x00"},
		} {
			s.want("OK", "SET", key, c.value)
			b.openKey(key)
			b.click("Edit")
			b.tick(escapesBox)
			b.holds("Value", c.escaped)
			b.tick(escapesBox)
			b.holds("Value", c.value)
			b.tick(escapesBox)
			b.fill("Value", c.escaped+`\x21`)
			b.save()
			s.want(c.value+"!", "GET", key)
		}

		s.want("OK", "SET", "binary", "a\\\r\xff")
		b.openKey("binary")
		b.sees(escapesBox)
		b.review("escaped-value")
		b.click("Edit")
		b.tick(escapesBox)
		b.sees("can only be edited as")
		b.save()
		s.want("a\\\r\xff", "GET", "binary")

		b.click("New key")
		b.fill("Name", `App\Models`)
		b.fill("Value", `\x41`)
		b.save()
		s.want(`\x41`, "GET", `App\Models`)
		b.search(`App\Models`)
		b.until("the new key is found and open", "all('.found li').length === 1 && named(args[0]).ariaCurrent === 'true'", `App\\Models`)
		b.click("Rename")
		b.holds("Name", `App\Models`)
		b.fill("Name", "")
		b.click("Save")
		b.sees("Enter a name")
		b.fill("Name", `arr[0]\x`)
		b.save()
		s.want(`\x41`, "GET", `arr[0]\x`)
		b.search("arr[0]")
		b.call("Page.reload", fields{}, nil)
		b.holds("Pattern", "arr[0]")
		b.until("the search finds the key", "all('.found li').length === 1")
	})
}

func TestBrowserChangesNothingUnasked(t *testing.T) {
	browseBoth(t, func(t *testing.T, b *browser, s *server) {
		s.want("2", "SADD", "tags", "a", "b")
		s.want("1", "EXPIRE", "tags", "5000")
		expiry := s.ask("PEXPIRETIME", "tags")
		b.click("Keys")
		b.openKey("tags")
		b.click("Set TTL")
		b.save()
		s.want(expiry, "PEXPIRETIME", "tags")
		b.click("Set TTL")
		b.fill("Seconds", "90000")
		b.save()
		b.until("the list has the new TTL", "all('.found')[0].innerText.includes('TTL 25 h')")

		b.click("Edit: a")
		b.fill("Value", "b")
		b.click("Save")
		b.sees("The two become one")
		s.want("2", "SCARD", "tags")
		b.save()
		b.sees("Elements: 1")
		b.click("Delete: b")
		b.click("Delete")
		b.until("the list has lost the key", "scope === document.body && all('.found li').length === 0")

		s.want("1", "RPUSH", "queue", "first")
		b.openKey("queue")
		b.eval(`window.fetch = ((send) => (url, o) => url === 'api/change' ? send(url, o).then(() => { throw new Error(); }) : send(url, o))(fetch)`)
		b.click("Add element")
		b.fill("Value", "second")
		b.click("Save")
		b.sees("The result is unknown")
		b.until("it cannot be saved again", "!named('Save')")
		b.click("Close")
		b.sees("Elements: 2")
		s.want("first second", "LRANGE", "queue", "0", "-1")
	})
}

func TestBrowserMeasuresAndDeletesWhatItShows(t *testing.T) {
	browseBoth(t, func(t *testing.T, b *browser, s *server) {
		s.want("", "EVAL", `for i = 1, 2000 do redis.call('HSET', 'skewed', i, i) end
			for i = 1, 5 do redis.call('HSET', 'skewed', 'large' .. i, string.rep('x', 2000000)) end
			for i = 1, 60000 do redis.call('SADD', 'many', 'm' .. i) end`, "0")
		s.want("OK", "DEBUG", "POPULATE", "1000", "user")
		b.click("Keys")
		b.click("Largest")
		b.until("the exact size is first, and an estimate second",
			`/skewed\s+(9\.\d+|10(\.\d)?) MiB$/.test(all('.found li')[0].innerText) && /many\s+about /.test(all('.found li')[1].innerText)`)
		b.click("many")
		b.until("the key's page marks the estimate", "/about .* in memory/.test(all('.value .about')[0].innerText)")
		b.review("largest")

		b.click("Tree")
		b.search("user:77*")
		b.click("user:")
		b.sees("Keys: 11")
		b.until("the folder is open", "!!named('770')")
		b.click("Delete by prefix…")
		b.holds("Delete all keys that start with", "user:77")
		b.click("Show plan")
		b.sees("up to a tenth")
		b.click("Back")
		b.fill("Delete all keys that start with", "user:777")
		b.click("Show plan")
		b.sees("permanently deleted: 1.")
		s.want("OK", "DEBUG", "POPULATE", "5", "user:777")
		b.click("Apply")
		b.sees("from 1 to 6")
		s.want("1007", "DBSIZE")
		b.carryOut()
		s.want("1001", "DBSIZE")
	})
}

func TestBrowserWaitsForABlockingCommand(t *testing.T) {
	browseBoth(t, func(t *testing.T, b *browser, s *server) {
		awaitBlocked := func(count string) {
			wait.For(t, "blocked clients: "+count, func() bool { return strings.Contains(s.ask("INFO", "clients"), "\nblocked_clients:"+count) })
		}
		b.click("Console")
		b.fill("Command", "BLPOP jobs 0")
		b.click("Send")
		b.sees("Waiting for the reply")
		awaitBlocked("1")
		b.review("console-waits")
		b.click("Stop")
		b.sees("Stopped waiting")
		awaitBlocked("0")

		b.fill("Command", "CLUSTER SITE TAKEOVER")
		b.click("Send")
		b.until("the question has the arguments", "scope !== document.body && scope.innerText.includes('CLUSTER SITE TAKEOVER')")
		b.click("Cancel")
		b.fill("Command", "GET key")
		b.press("Tab")
		b.until("Tab has left the field", "document.activeElement === control('Node')")
	})
}
