package backend

import (
	"net"
	"os"
	"syscall"
	"testing"

	"kvorum/client"
)

// An ejection gives a server's keys to others, so it must not follow from a shortage on the proxy's host.
func TestLocalShortageIsNoFailureOfAWorkingServer(t *testing.T) {
	k := &Conn{Backend: &Backend{Server: &Server{}}}
	turnedAway := func(e syscall.Errno) bool {
		return k.turnedAway(client.Reason(&net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", e)}))
	}
	if turnedAway(syscall.EADDRNOTAVAIL) {
		t.Error("a server without any connection may be out of reach for good")
	}
	k.Backend.Server.working.Add(1)
	for e, want := range map[syscall.Errno]bool{syscall.EADDRNOTAVAIL: true, syscall.EMFILE: true, syscall.ECONNREFUSED: false, syscall.EHOSTUNREACH: false} {
		if turnedAway(e) != want {
			t.Errorf("%v: want %v", e, want)
		}
	}
}
