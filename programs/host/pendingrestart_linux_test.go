package host

import (
	"io"
	"os"
	"slices"
	"syscall"
	"testing"

	"kvorum/internal/need"
)

// wantAwaiting checks, in a new session, which services await a restart: now, or after an installation of the host's directory.
func (h *fakeHost) wantAwaiting(beforehand bool, want ...service) {
	h.t.Helper()
	s, etc := &session{machine: machine{root: h.root, exec: h.exec}}, directory{path: h.etc("")}
	defer s.disconnect()
	fixed, editable, err := s.readSource(directory{path: h.source})
	must(h.t, err)
	must(h.t, s.authenticate(directory{path: h.source}))
	if beforehand {
		etc, _, err = s.trial(etc, fixed, editable, io.Discard)
		must(h.t, err)
		defer os.RemoveAll(etc.path)
	}
	if have := s.awaitingRestart(etc); !slices.Equal(have, want) {
		h.t.Fatalf("have %v, want %v", have, want)
	}
}

func TestAwaitingRestart(t *testing.T) {
	need.Long(t)
	h := newFleet(t).init("sentinel --maxmemory 20mb")[0]
	server, watcher, source := h.own()[0], h.own()[1], directory{path: h.source}
	edit := func(oldNew ...string) {
		must(t, source.copyTo(source, []file{{Name: server.file()}, {Name: watcher.file()}}, oldNew...))
	}
	install := func(want ...service) {
		t.Helper()
		h.wantAwaiting(true, want...)
		must(t, h.install())
		h.wantAwaiting(false, want...)
	}
	reboot := func(want ...service) {
		t.Helper()
		h.endAll(h.own(), syscall.SIGKILL)
		must(t, machine{exec: h.exec}.start(h.own()))
		h.wantAwaiting(false, want...)
	}
	var admin session
	must(t, admin.authenticate(source))
	defer admin.disconnect()

	h.provoked = "proxy"
	edit(addedDiscoveryRules+"\n", "\n")
	install()
	edit("+sentinel|sentinels\n", "+sentinel|sentinels"+addedDiscoveryRules+"\n")
	install() // a grant

	edit("maxmemory 20mb", "maxmemory 30mb", "shop 60000", "shop 50000")
	install(server, watcher)
	install(server, watcher)
	must(t, admin.send(server.address(), "CONFIG", "REWRITE")) // puts 20mb back
	reboot(server)
	install(server)
	reboot()

	edit("shop 50000", "shop 40000")
	install(watcher)
	edit("shop 40000", "shop 50000")
	install()

	if out, err := kvorum("shared", "set", "--force", "--connection", h.etc(connectionFile), "config", "maxmemory", "50mb").CombinedOutput(); err != nil {
		t.Fatal(string(out))
	}
	edit("maxmemory 30mb", "maxmemory 40mb")
	install()
}
