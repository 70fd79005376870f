package health

import (
	"cmp"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/child"
	"kvorum/resp"
)

// fake is a server that gives fixed replies, by the first two words of a request or the first one. It returns the path of its socket.
func fake(t *testing.T, replies map[string]string) string {
	return fakeAt(t, "unix", filepath.Join(t.TempDir(), "s"), replies).String()
}

// fakeAt is fake at any address.
func fakeAt(t *testing.T, network, address string, replies map[string]string) net.Addr {
	l, err := net.Listen(network, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			for in := resp.NewReplyReader(conn); ; {
				request, err := in.Read()
				if err != nil {
					break
				}
				reply := replies[string(request.Elems[0].Str)]
				if len(request.Elems) > 1 {
					reply = cmp.Or(replies[string(request.Elems[0].Str)+" "+string(request.Elems[1].Str)], reply)
				}
				if !strings.HasPrefix(reply, "-") {
					reply = fmt.Sprintf("$%d\r\n%s", len(reply), reply)
				}
				fmt.Fprint(conn, reply, "\r\n")
			}
			conn.Close()
		}
	}()
	return l.Addr()
}

func want(t *testing.T, status int, text string, args ...string) {
	t.Helper()
	var out strings.Builder
	if have := Main(args, &out); have != status || !strings.Contains(out.String(), text) {
		t.Errorf("%v: status %d and %q, want %d and %q", args, have, out.String(), status, text)
	}
}

func TestServersLiveThatAreNotReady(t *testing.T) {
	master, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer master.Close()
	away, release, err := child.ReservePort()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = release() }()
	replicaOf := func(port int) string {
		return "role:slave\r\nmaster_link_status:down\r\nmaster_host:127.0.0.1\r\nmaster_port:" + strconv.Itoa(port)
	}
	for _, row := range []struct {
		replies map[string]string
		status  int
		text    string
	}{
		{map[string]string{"INFO": "loading:0\r\nrole:master"}, 0, "ready"},
		{map[string]string{"PING": "-LOADING Redis is loading the dataset in memory", "INFO": "loading:1"}, 1, "is loading its data"},
		{map[string]string{"PING": "-BUSY Redis is busy", "INFO": "-BUSY Redis is busy"}, 1, "BUSY"},
		{map[string]string{"AUTH": "-WRONGPASS invalid username-password pair"}, 1, "WRONGPASS"},
		{map[string]string{"INFO": "cluster_enabled:1", "CLUSTER": "cluster_state:fail"}, 1, "cluster is down"},
		{map[string]string{"INFO": replicaOf(master.Addr().(*net.TCPAddr).Port)}, 1, "not in sync"},
		{map[string]string{"INFO": replicaOf(away)}, 0, "is unreachable"},
		{map[string]string{"INFO": replicaOf(away) + "\r\nreplica_diverged_reason:INCR failed"}, 1, "needs a full resync: INCR failed"},
	} {
		socket := fake(t, row.replies)
		want(t, 0, "live", "live", "-s", socket, "-a", "pw")
		want(t, row.status, row.text, "-a", "pw", "ready", "-s", socket)
	}
	want(t, 1, "not live", "live", "-p", strconv.Itoa(away))
}

func TestNoteNamesTheServerOrWhyItWaits(t *testing.T) {
	t.Setenv(NoteVariable, filepath.Join(t.TempDir(), "note"))
	socket := fake(t, nil)
	for _, row := range []struct {
		note   Note
		status int
	}{
		{Note{Host: socket}, 0}, {Note{Host: socket, Joining: true}, 1}, {Note{Waiting: "w"}, 1}, {Note{Waiting: "w", NeedsPods: true}, 0},
	} {
		if err := row.note.Leave(); err != nil {
			t.Fatal(err)
		}
		want(t, 0, "live", "live")
		want(t, row.status, "ready")
	}
}

func TestWrongCommandLinesAreExplained(t *testing.T) {
	want(t, 1, "use live or ready", "alive")
	want(t, 1, "--bogus", "--bogus")
	want(t, 0, "usage", "--help")
}
