package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/base/logx"
	"kvorum/base/slot"
	rules "kvorum/rules/cluster"
)

// openTemp opens nodes.conf in a new directory.
func openTemp(t *testing.T) *File {
	t.Helper()
	f, _, err := OpenFile(filepath.Join(t.TempDir(), "nodes.conf"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

// The file has the last text, whatever was there before: a longer one, a shorter one, none, another file.
func TestFileHasTheLastText(t *testing.T) {
	f := openTemp(t)
	path := f.path
	f.path = filepath.Join(t.TempDir(), "gone", "nodes.conf")
	f.newest.path = f.path + ".newest"
	if f.Write([]byte("a")) == nil {
		t.Error("no error for a folder that does not exist")
	}
	f.path, f.newest.path = path, path+".newest"
	long := strings.Repeat("line\n", pageBytes/4)
	for _, text := range []string{"b\n", "longer\n", "c\n", long, "d\n", "e\n", "gone", "f\n", long, long + "g\n"} {
		if text == "gone" {
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
			continue
		}
		if err := errors.Join(f.Write([]byte(text)), f.Sync()); err != nil {
			t.Error(err)
		}
		if have, err := os.ReadFile(path); string(have) != text || err != nil {
			t.Errorf("the file has %.20q, not %.20q (%v)", have, text, err)
		}
		if names, err := os.ReadDir(filepath.Dir(path)); len(names) != 1 || err != nil {
			t.Errorf("the folder has %v (%v)", names, err)
		}
	}
	if _, _, err := OpenFile(path); err == nil {
		t.Error("a second node uses the same file")
	}
}

// files are the contents of nodes.conf and of the file beside it; nil: there is no such file.
type files struct{ conf, newest []byte }

func filesOf(t *testing.T, f *File) (now files) {
	t.Helper()
	for path, b := range map[string]*[]byte{f.path: &now.conf, f.newest.path: &now.newest} {
		text, err := os.ReadFile(path)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatal(err)
		}
		*b = text
	}
	return now
}

// load returns the text with which a node starts that finds the files.
func (now files) load(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "nodes.conf")
	for name, b := range map[string][]byte{path: now.conf, path + ".newest": now.newest} {
		if b != nil {
			if err := os.WriteFile(name, b, 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	f, text, err := OpenFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// A process that is killed after a Write, or at any moment of it, has the new text or the last one. nodes.conf is whole
// all the time: other programs read nothing else.
func TestTextsSurviveKills(t *testing.T) {
	f := openTemp(t)
	long := strings.Repeat("line\n", pageBytes/4)
	whole := map[string]bool{"": true}
	last := ""
	for _, text := range []string{"a", long + "b", long + "c", "sync", long + "longer", long + "d", long + long + "e", "f", "sync", long + "g", "h", long + "i"} {
		if text == "sync" {
			if err := f.Sync(); err != nil {
				t.Fatal(err)
			}
			continue
		}
		before := filesOf(t, f)
		if err := f.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
		whole[text] = true
		after := filesOf(t, f)
		if have := after.load(t); have != text {
			t.Fatalf("after a kill the text is %.9q...%d, not %.9q...%d", have, len(have), text, len(text))
		}
		if !whole[string(after.conf)] {
			t.Errorf("nodes.conf has %d bytes, which nobody has written", len(after.conf))
		}
		// The head comes last, so what a kill leaves are the old head and any beginning of the new text.
		for cut := pageBytes; cut < len(after.newest) && !bytes.Equal(before.newest, after.newest); cut += pageBytes / 4 {
			head := make([]byte, pageBytes)
			copy(head, before.newest)
			torn := append(head, after.newest[pageBytes:cut]...)
			torn = append(torn, before.newest[min(cut, len(before.newest)):]...)
			if have := (files{before.conf, torn}).load(t); have != last {
				t.Fatalf("after a kill during a write the text is %.9q...%d, not %.9q...%d", have, len(have), last, len(last))
			}
		}
		last = text
	}
}

// While a file is about to replace nodes.conf, newer texts are written. They count before it has the name, and afterwards.
func TestTextsSurviveKillsDuringASync(t *testing.T) {
	f := openTemp(t)
	long := bytes.Repeat([]byte("line\n"), pageBytes/4)
	if err := errors.Join(f.Write([]byte("a")), f.Sync(), f.Write(long)); err != nil {
		t.Fatal(err)
	}
	f.text, f.next = nil, long
	if err := f.Write([]byte("newest")); err != nil {
		t.Fatal(err)
	}
	if have := filesOf(t, f).load(t); have != "newest" {
		t.Errorf("before the new file has its name, the text is %.9q", have)
	}
	if err := f.replace(long); err != nil {
		t.Fatal(err)
	}
	if have := filesOf(t, f).load(t); have != "newest" {
		t.Errorf("after the new file has got its name, the text is %.9q", have)
	}
}

// The file beside nodes.conf counts for nobody who has deleted nodes.conf, or has written another one, and not after a
// power failure that has left a part of it.
func TestOnlyItsOwnFileIsFollowed(t *testing.T) {
	f := openTemp(t)
	long := bytes.Repeat([]byte("line\n"), pageBytes/4)
	if err := errors.Join(f.Write([]byte("a")), f.Sync(), f.Write(long)); err != nil {
		t.Fatal(err)
	}
	now := filesOf(t, f)
	if have := now.load(t); have != string(long) {
		t.Fatalf("the text is %.9q", have)
	}
	noText, noHead := bytes.Clone(now.newest), bytes.Clone(now.newest)
	clear(noText[2*pageBytes:])
	clear(noHead[:pageBytes])
	noPlace := fmt.Appendf(nil, headFormat, checksum(now.conf), 0, 0, int64(math.MaxInt64), int64(math.MaxInt64))
	for what, c := range map[string]struct {
		files
		want string
	}{
		"nodes.conf is gone":           {files{nil, now.newest}, ""},
		"nodes.conf is another one":    {files{[]byte("other"), now.newest}, "other"},
		"a part of the text is lost":   {files{now.conf, noText}, "a"},
		"the end of the text is lost":  {files{now.conf, now.newest[:2*pageBytes]}, "a"},
		"the head is lost":             {files{now.conf, noHead}, "a"},
		"the head names no place":      {files{now.conf, noPlace}, "a"},
		"the file has lost everything": {files{now.conf, []byte{}}, "a"},
	} {
		if have := c.load(t); have != c.want {
			t.Errorf("%s: the text is %.9q, not %q", what, have, c.want)
		}
	}
}

// Operators change thousands of slots one after the other, each in a transaction, and wait for each. An event loop writes
// the file once for each transaction, and waits for no disk: nodes.conf is replaced once a second.
func TestTransactionsShareSyncs(t *testing.T) {
	f := openTemp(t)
	synctest.Test(t, func(t *testing.T) {
		writes, syncs := 0, 0
		began := time.Now()
		d := New(Options{
			Machine: rules.New(rules.Settings{Timeout: 1000}, 1), NowMs: func() int64 { return time.Since(began).Milliseconds() + 1 },
			View: func() rules.ServerView { return rules.ServerView{} }, Show: func(*rules.View) {}, ShowAlone: func(*rules.View) bool { return true },
			Locate: func(*rules.Place) {}, Log: logx.New(logx.Options{}),
			Write: func(text []byte) error { writes++; return f.Write(text) },
			Sync:  func() error { syncs++; return f.Sync() },
		})
		stop, over := make(chan struct{}), make(chan struct{})
		go func() {
			d.Run(nil, stop)
			close(over)
		}()
		synctest.Wait()
		writes, syncs = 0, 0
		const count, perSecond = 3000, 300
		for i := range count {
			for _, own := range []bool{true, false, true} {
				s := i * 5 % slot.Count
				if err := d.Change(func(m *rules.Machine) error { return m.SetSlots([]slot.Range{{First: s, Last: s}}, own) }, true); err != nil {
					t.Fatal(err)
				}
			}
			if !d.SettleNow() {
				t.Fatalf("an event loop has to leave change %d to a goroutine", i)
			}
			time.Sleep(time.Second / perSecond)
			synctest.Wait()
		}
		if seconds := count / perSecond; writes != count || syncs > seconds+1 {
			t.Errorf("%d transactions in %d s: nodes.conf was written %d times, and synced %d times", count, seconds, writes, syncs)
		}
		close(stop)
		<-over
	})
	if now := filesOf(t, f); now.newest != nil || !bytes.Contains(now.conf, []byte(" 14990 14995\n")) {
		t.Errorf("at the end nodes.conf has %d bytes", len(now.conf))
	}
}
