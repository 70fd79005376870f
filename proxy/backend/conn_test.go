package backend

import (
	"net"
	"os"
	"syscall"
	"testing"
)

// An ejection gives a server's keys to others, so it must not follow from a fault of the proxy's host or of its resolver.
func TestFaultsOfOthersAreNoFailuresOfTheServer(t *testing.T) {
	for _, test := range []struct {
		err     error
		working int
		want    bool
	}{
		{os.NewSyscallError("connect", syscall.EADDRNOTAVAIL), 0, true},
		{os.NewSyscallError("socket", syscall.EMFILE), 1, true},
		{os.NewSyscallError("connect", syscall.ECONNREFUSED), 1, false},
		{os.ErrDeadlineExceeded, 1, false},
		{&net.DNSError{IsTimeout: true}, 1, true},
		{&net.DNSError{IsTemporary: true}, 0, false}, // the name of a container may go with it
		{&net.DNSError{IsNotFound: true}, 1, true},
		{&net.DNSError{IsNotFound: true}, 0, false},
	} {
		k := &Conn{Backend: &Backend{Server: &Server{}}}
		for range test.working {
			k.Backend.Server.working.Add(1)
		}
		if have := k.notItsFault(&net.OpError{Op: "dial", Net: "tcp", Err: test.err}); have != test.want {
			t.Errorf("%#v with %d connections: %v", test.err, test.working, have)
		}
	}

	k := &Conn{Backend: &Backend{Server: &Server{}}, Kind: Kind{Use: Private}}
	k.Backend.Server.working.Add(1)
	if !k.notItsFault(os.ErrDeadlineExceeded) {
		t.Error("a server that takes no further blocked client has failed")
	}
	k.Backend.Server.Failing.Store(true)
	if k.notItsFault(os.ErrDeadlineExceeded) || k.notItsFault(&net.DNSError{IsNotFound: true}) {
		t.Error("an idle connection keeps a server that hangs in the pool")
	}
}
