package crash

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/base/vfs"
	"kvorum/base/vfs/errfs"
	"kvorum/internal/wait"
	"kvorum/persist/datadir"
	"kvorum/server/servertest"
)

// crashes starts a server with an AOF and two writes, and lets the disk crash at one operation of a story after the other.
func crashes(t *testing.T, story func(n *node, c *client, w *tally, dir string), check func(left *vfs.Mem, w *tally, dir, what string)) {
	for at, crashed := 1, true; crashed; at += stride() {
		mem, dir := disk(t)
		if err := mem.Mkdir(dir + "/new"); err != nil {
			t.Fatal(err)
		}
		fsys := errfs.New(mem)
		n := boot(t, fsys, dir, "appendonly yes", "appendfsync always", "enable-protected-configs yes")
		c, w := dial(t, n.sock, fsys.Crashed), &tally{on: true, log: n.log}
		if err := w.write(c, 2); err != nil {
			t.Fatal(err)
		}

		fsys.CrashAt(fsys.Count() + at)
		story(n, c, w, dir)
		_ = c.conn.Close()
		n.end()
		crashed = fsys.Crashed()
		for _, survive := range []func(int) int{nil, func(n int) int { return n }} {
			check(mem.Crash(survive), w, dir, fmt.Sprint("crash at operation ", at))
		}
	}
}

// The stories ignore errors: after the crash every step fails.

func TestFilesStayOwnAtEveryStepOfASaveAndARewrite(t *testing.T) {
	t.Parallel()
	crashes(t, func(_ *node, c *client, w *tally, _ string) {
		if _, err := c.lines(3, []string{"SAVE"}, []string{"SAVE"}, []string{"BGREWRITEAOF"}); err == nil {
			_ = c.rewritten()
		}
	}, func(left *vfs.Mem, w *tally, dir, what string) {
		for _, appendOnly := range []string{"yes", "no"} {
			n := boot(t, left.Crash(nil), dir, "appendonly "+appendOnly)
			if !n.s.Files().Origin().Own {
				t.Errorf("%s, appendonly %s: %+v\n%s", what, appendOnly, n.s.Files().Origin(), n.log.String())
			}
			n.end()
		}
	})
}

// A start in the new directory needs CONFIG REWRITE, which waits for the record there.
func TestMovingAOFLosesNoWriteInEitherDirectory(t *testing.T) {
	t.Parallel()
	crashes(t, func(n *node, c *client, w *tally, dir string) {
		_, err := c.one("CONFIG", "SET", "dir", dir+"/new")
		if err == nil {
			err = w.write(c, 2)
		}
		wait.For(t, "the AOF has moved", func() bool { return c.stop() || strings.Contains(n.log.String(), "The AOF has moved") })
		if err == nil && !c.stop() {
			_ = w.write(c, 2)
		}
	}, func(left *vfs.Mem, w *tally, dir, what string) {
		verify(t, left.Crash(nil), dir, w, what)
		if !vfs.Exists(left, dir+"/new/"+strings.Replace(datadir.NamePattern, "*", "0", 1)) {
			return
		}
		verify(t, left, dir, w, what+", new directory", "dir "+dir+"/new")
	})
}

// A start that replaces an outdated AOF may crash, too.
func TestOutdatedAOFIsReplacedInOneStep(t *testing.T) {
	t.Parallel()
	mem, dir := disk(t)
	w := &tally{on: true}
	for _, appendOnly := range []string{"yes", "no"} {
		n := boot(t, mem, dir, "appendonly "+appendOnly)
		c := dial(t, n.sock, func() bool { return false })
		if err := w.write(c, 2); err != nil {
			t.Fatal(err)
		}
		servertest.NewConn(t, c.conn).Want("+OK", "SAVE")
		w.log = n.log
		n.end()
	}

	for at, crashed := 1, true; crashed; at += stride() {
		left := mem.Crash(nil)
		fsys := errfs.New(left)
		fsys.CrashAt(at)
		if n := boot(t, fsys, dir, "appendonly yes"); n != nil {
			n.end()
		}
		crashed = fsys.Crashed()
		verify(t, left.Crash(nil), dir, w, fmt.Sprint("crash at operation ", at))
	}
}
