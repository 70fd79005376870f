package ingest

import (
	"bufio"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/resp"
)

// full makes the notes about an import go to a device without free space. It returns the path of the notes.
func full(t *testing.T) string {
	t.Helper()
	const device = "/dev/full"
	if _, err := os.Stat(device); err != nil {
		t.Skip("the system has no device that is always full")
	}
	path := filepath.Join(t.TempDir(), "notes")
	if err := os.Symlink(device, path+".new"); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestFullDiskLeavesNoJournal(t *testing.T) {
	path := full(t)
	if _, err := newJournal(path, "a:1", nil, []uint64{1}); err == nil {
		t.Error("the notes were written to a full disk")
	}
	if left, _ := filepath.Glob(path + "*"); len(left) > 0 {
		t.Errorf("%v is left, so that the next import seems to continue this one", left)
	}
}

func TestDamagedJournalsAreRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notes")
	masters := []*Server{{ID: "m"}}
	for _, text := range []string{"", "other\n\nm\n0\n", journalHead + "\na:1\nm\n5\n", journalHead + "\na:1\nm\n-1\n12345678"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := openJournal(path, masters); err == nil || !strings.Contains(err.Error(), "damaged") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// After an interruption --resume is recommended if, and only if, it works.
func TestInterruptedImportsTellHowToGoOn(t *testing.T) {
	for _, sent := range []bool{false, true} {
		j := &Job{Journal: filepath.Join(t.TempDir(), "notes")}
		if err := j.begin(); err != nil {
			t.Fatal(err)
		}
		if sent {
			j.journal.brings(name{0, "key"})
		}
		j.Interrupt()
		err := j.finish(errInterrupted)
		if says := strings.Contains(err.Error(), "--resume"); says != sent || Exists(j.Journal) != sent {
			t.Errorf("keys sent: %t, journal left: %t, message: %v", sent, Exists(j.Journal), err)
		}
	}
}

// An interrupted import into a cluster that no longer exists does not concern the new cluster at the same addresses.
func TestInterruptedImportIntoAnotherClusterIsForgotten(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notes")
	old, err := newJournal(path, "a:1", []*Server{{ID: "old"}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	old.brings(name{0, "key"})
	if err := old.close(); err != nil {
		t.Fatal(err)
	}
	empty := func([]string) string { return "*2\r\n$1\r\n0\r\n*0\r\n" }
	for _, id := range []string{"old", "new"} {
		master := fake(t, empty)
		master.ID = id
		j := &Job{Journal: path, Masters: []*Server{master}}
		if err := j.begin(); (err == nil) != (id == "new") {
			t.Errorf("cluster %s: %v", id, err)
		}
		if j.journal != nil {
			_ = j.journal.close()
		}
	}
}

// fake is a server that gives a reply to the words of each request.
func fake(t *testing.T, reply func(words []string) string) *Server {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		conn, err := l.Accept()
		if err != nil {
			return // the test has ended
		}
		defer conn.Close()
		for in := resp.NewReplyReader(conn); ; {
			v, err := in.Read()
			if err != nil {
				return // the import has closed the connection
			}
			words := make([]string, len(v.Elems))
			for i := range words {
				words[i] = string(v.Elems[i].Str)
			}
			if _, err := conn.Write([]byte(reply(words))); err != nil {
				return
			}
		}
	}()
	return &Server{Host: "127.0.0.1", Port: l.Addr().(*net.TCPAddr).Port}
}

func dial(t *testing.T, s *Server) *reader {
	t.Helper()
	r, err := s.dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}

// Writers do not wait for the end of the longest pause if the server cannot be emptied.
func TestWritersGoOnAfterAFailure(t *testing.T) {
	path := full(t)
	resumed := atomic.Bool{}
	s := fake(t, func(words []string) string {
		switch {
		case words[0] == "INFO":
			return "$20\r\nmaster_repl_offset:0\r\n"
		case words[1] == "UNPAUSE":
			resumed.Store(true)
		}
		return "+OK\r\n"
	})
	file, err := os.OpenFile(path+".new", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	j := &Job{Move: true, journal: &Journal{path: path, file: file, out: bufio.NewWriter(file)}}
	j.parts = []*part{{Job: j, src: &source{conn: dial(t, s), server: s}}}
	if err := j.cutOver(); err == nil || errors.Is(err, errInterrupted) {
		t.Errorf("the server was emptied without a note: %v", err)
	}
	if !resumed.Load() {
		t.Error("writers still wait")
	}
}

// A master that is gone ends a comparison at once, and not when all keys of the source have been listed.
func TestComparisonEndsWithoutAMaster(t *testing.T) {
	s := fake(t, func([]string) string { return "*2\r\n$1\r\n7\r\n*1\r\n$1\r\nk\r\n" }) // keys without an end
	j := &Job{Masters: []*Server{{Host: filepath.Join(t.TempDir(), "gone")}}, shown: &progress{}}
	p := &part{Job: j, sinks: []*sink{{}}, src: &source{conn: dial(t, s), server: s, dbs: []int{0}}}
	if _, err := p.compareAll(); err == nil {
		t.Error("keys were compared with a master that is gone")
	}
}

// However large values are, only some of them are in memory at the same time.
func TestLargeValuesAreReadInPortions(t *testing.T) {
	const size = 512 << 10
	value := "$" + strconv.Itoa(size) + "\r\n" + strings.Repeat("v", size) + "\r\n"
	r := dial(t, fake(t, func(words []string) string {
		if words[0] == "DUMP" {
			return value
		}
		return ":-1\r\n"
	}))
	limit := dumpFirst
	for some := range r.portions(make([]string, 128), make([]int64, 128), scanKeys) {
		if len(some) > limit {
			t.Errorf("%d values of %d bytes are read at once", len(some), size)
		}
		if _, err := r.dump(some); err != nil {
			t.Fatal(err)
		}
		limit = dumpBytes / size
	}
}

// A cache evicts keys to buffer replies, so already the first portion is small, also after many small values.
func TestPortionsFollowTheSizesThatTheServerTells(t *testing.T) {
	for reply, want := range map[string]int{":524288\r\n": dumpBytes >> 19, ":999999999\r\n": 1, "$-1\r\n": 128, "-NOPERM no\r\n": 128} {
		r := dial(t, fake(t, func([]string) string { return reply }))
		r.fit = scanKeys
		keys := make([]string, 128)
		sizes, err := r.sizes(keys)
		if err != nil {
			t.Fatal(err)
		}
		for some := range r.portions(keys, sizes, scanKeys) {
			if len(some) != want {
				t.Errorf("%q: a portion has %d keys, want %d", reply, len(some), want)
			}
		}
	}
}

// A server that closes idle connections gets requests even if the import has none.
func TestIdleConnectionsStayOpen(t *testing.T) {
	pings := make(chan struct{})
	r := dial(t, fake(t, func(words []string) string {
		if words[0] == "PING" {
			pings <- struct{}{}
			return "+PONG\r\n"
		}
		return "+OK\r\n"
	}))
	go r.attend(t.Context(), time.Millisecond)
	<-pings
	go func() {
		for range pings { // further ones
		}
	}()
	for range 100 {
		if v, err := r.Do("SELECT", "0"); err != nil || string(v.Str) != "OK" {
			t.Fatalf("%q, %v", v.Str, err)
		}
	}
}

// Redis 6 runs the script that empties a server up to its first FLUSHDB, also if this command is renamed: the description of
// the command tells before the copy that it is missing.
func TestServerWithoutFLUSHDBKeepsItsKeys(t *testing.T) {
	for description, may := range map[string]bool{"*1\r\n*-1\r\n": false, "*1\r\n*1\r\n$7\r\nflushdb\r\n": true, "-ERR unknown command\r\n": true} {
		s := fake(t, func(words []string) string {
			if words[0] == "COMMAND" {
				return description
			}
			return ":0\r\n"
		})
		if err := (&source{conn: dial(t, s), server: s}).mayMove(); (err == nil) != may {
			t.Errorf("%q: %v", description, err)
		}
	}
}
