package cluster

import (
	"io"
	"net"
	"os"
	"syscall"

	"kvorum/netloop/sock"
)

// rawBytesMax bounds one raw system call, during which the garbage collector cannot stop the thread.
const rawBytesMax = 256 << 10

// socket is a bus connection that uses raw system calls, which is safe because they never block. In an idle process, each ordinary
// system call wakes the runtime's monitor thread (sysmon), which then polls every 20 µs. That costs more than handling the packet.
type socket struct {
	*net.TCPConn
	raw syscall.RawConn
}

// asSocket returns a TCP connection as a *socket, and any other as it is.
func asSocket(conn net.Conn) net.Conn {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return conn
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return conn
	}
	return &socket{tcp, raw}
}

// Read implements net.Conn.
func (s *socket) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	n := 0
	err := s.raw.Read(func(fd uintptr) (done bool) {
		for {
			n = sock.Recv(int32(fd), b[:min(len(b), rawBytesMax)])
			if n != -int(syscall.EINTR) {
				return n != -int(syscall.EAGAIN)
			}
		}
	})
	switch {
	case err != nil:
		return 0, err
	case n < 0:
		return 0, &net.OpError{Op: "read", Net: "tcp", Source: s.LocalAddr(), Addr: s.RemoteAddr(), Err: os.NewSyscallError("read", syscall.Errno(-n))}
	case n == 0:
		return 0, io.EOF
	}
	return n, nil
}

// tryWrite writes what the kernel accepts at once, and returns the number of bytes. No Write may be running. After an error it returns 0,
// and the next Write fails too.
func (s *socket) tryWrite(b []byte) (n int) {
	_ = s.raw.Control(func(fd uintptr) { n = sock.Send(int32(fd), b[:min(len(b), rawBytesMax)]) })
	return max(n, 0)
}
