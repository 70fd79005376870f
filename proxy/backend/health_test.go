package backend

import (
	"net"
	"os"
	"syscall"
	"testing"
)

// An ejection gives a server's keys to others, so it must not follow from a shortage on the proxy's host.
func TestShortagesAreNoFailuresOfTheServer(t *testing.T) {
	for _, test := range []struct {
		err  error
		want bool
	}{
		{os.NewSyscallError("connect", syscall.EADDRNOTAVAIL), true},
		{os.NewSyscallError("socket", syscall.EMFILE), true},
		{os.NewSyscallError("connect", syscall.ECONNREFUSED), false},
		{os.ErrDeadlineExceeded, false},
		{&net.DNSError{IsNotFound: true}, false}, // the name of a container may go with it
	} {
		if have := isShortage(&net.OpError{Op: "dial", Net: "tcp", Err: test.err}); have != test.want {
			t.Errorf("%#v: %v", test.err, have)
		}
	}
}
