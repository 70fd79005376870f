package persist

import (
	"bytes"
	"fmt"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"kvorum/base/vfs"
	"kvorum/base/vfs/errfs"
	"kvorum/command"
	"kvorum/engine"
	"kvorum/resp"
)

// running is a started store with one client. It is its own Replication and Replies.
type running struct {
	*saver
	alone
	worker  *engine.Worker
	session *command.Session
	exit    func() // stops the store as a shutdown without a save does; a second call does nothing

	streamDB int           // what the master's stream has selected, if the store is a replica's
	restored []string      // the replication IDs that the load has continued
	released atomic.Uint64 // newest effect whose reply may be sent
	progress chan struct{} // has an element after replies were released
}

func (r *running) StreamDB() int { return r.streamDB }

func (r *running) Restore(id string, _ int64, _ []string) string {
	r.restored = append(r.restored, id)
	return id
}

func (r *running) ReleaseReplies(upTo uint64) {
	r.released.Store(upTo)
	select {
	case r.progress <- struct{}{}:
	default:
	}
}

// start loads the data files on a disk as a starting server does, and returns the error with which that server would exit.
func start(t *testing.T, fsys vfs.FS, directives ...string) (*running, error) {
	t.Helper()
	r := &running{saver: newSaver(t, directives...), progress: make(chan struct{}, 1)}
	r.repl, r.replies = r, r
	r.SetDisk(fsys, time.Millisecond)
	err := r.Load(func() {})

	r.worker, r.session = r.eng.NewWorker(), r.eng.NewSession(nil)
	r.exit = sync.OnceFunc(func() {
		r.worker.Close()
		r.EndAOF(true)
		r.EndRecord()
	})
	t.Cleanup(r.exit)
	return r, err
}

func mustStart(t *testing.T, fsys vfs.FS, directives ...string) *running {
	t.Helper()
	r, err := start(t, fsys, directives...)
	if err != nil {
		t.Fatalf("%v\n%s", err, r.log.String())
	}
	return r
}

// do executes a command whose arguments are separated by spaces, and returns the last line of its reply.
func (r *running) do(line string) string {
	reply := strings.TrimSpace(string(r.worker.Do(r.session, bytes.Fields([]byte(line))...)))
	return reply[strings.LastIndex(reply, "\n")+1:]
}

// want executes a command and checks the last line of its reply.
func (r *running) want(reply, line string) {
	r.t.Helper()
	if have := r.do(line); have != reply {
		r.t.Errorf("%s: have %q, want %q", line, have, reply)
	}
}

// write executes a command, again if the AOF refuses it, and returns when the client would get the reply.
func (r *running) write(line string) {
	r.t.Helper()
	timeout := time.After(time.Minute)
	await := func() {
		r.nudgeWriter()
		select {
		case <-r.progress:
		case <-timeout:
			r.t.Fatalf("%s is not acknowledged", line)
		}
	}
	for strings.HasPrefix(r.do(line), "-MISCONF") {
		await()
	}
	r.eng.Feed.Settle()
	for r.released.Load() < r.eng.Feed.Taken() {
		await()
	}
}

// commands encodes commands whose arguments are separated by spaces.
func commands(lines ...string) string {
	var b []byte
	for _, line := range lines {
		b = resp.AppendCommandStrings(b, strings.Fields(line)...)
	}
	return string(b)
}

// diskWith returns a disk with files in the data directory: their contents by path.
func diskWith(t *testing.T, files map[string]string) (*vfs.Mem, *errfs.FS) {
	t.Helper()
	disk, fsys := newDisk(t)
	for name, content := range files {
		name = path.Join(saverDir, name)
		must(t, disk.Mkdir(path.Dir(name)))
		must(t, vfs.WriteFile(disk, name, []byte(content)))
		must(t, disk.SyncDir(path.Dir(name)))
	}
	return disk, fsys
}

// wantFiles checks the contents of files in the data directory.
func wantFiles(t *testing.T, fsys vfs.FS, files map[string]string) {
	t.Helper()
	for name, want := range files {
		have, err := vfs.ReadFile(fsys, path.Join(saverDir, name))
		if err != nil || string(have) != want {
			t.Errorf("%s: have %q, %v; want %q", name, have, err, want)
		}
	}
}

// failOps makes all operations of a kind fail on the files whose paths end with a suffix.
func failOps(fsys *errfs.FS, kind, suffix string) {
	fsys.Fail(func(op errfs.Op) error {
		if op.Name == kind && strings.HasSuffix(op.Path, suffix) {
			return syscall.EIO
		}
		return nil
	})
}

// forEachFault runs a scenario once for each file operation on the paths with a prefix. The scenario calls during with the steps in which
// that operation fails.
func forEachFault(t *testing.T, prefix string, scenario func(t *testing.T, during func(*errfs.FS, func()))) {
	for n := int64(1); ; n++ {
		var count atomic.Int64
		t.Run(fmt.Sprint("operation ", n), func(t *testing.T) {
			scenario(t, func(fsys *errfs.FS, steps func()) {
				fsys.Fail(func(op errfs.Op) error {
					if !strings.HasPrefix(op.Path, prefix) || count.Add(1) != n {
						return nil
					}
					t.Logf("%s %s fails", op.Name, op.Path)
					return syscall.EIO
				})
				steps()
				fsys.Fail(nil)
			})
		})
		if count.Load() < n {
			return
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
