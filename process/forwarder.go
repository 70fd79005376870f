package process

import (
	"encoding/binary"
	"fmt"
	"os"
	"runtime/debug"
	"sync"
	"syscall"
)

// Forwarder is what is left of a program that was started in the foreground and has been replaced. A shell, a supervisor or a
// container takes the end of the first process for the end of the program, so this process stays: it passes signals on to the
// newest successor, and ends when all successors have ended.
//
//	supervisor ─signals─► forwarder ─signals─► newest successor
//	                          ▲───── its process ID ─────┘
//
// All successors share one socket to the forwarder. Each writes its process ID there (4 bytes, big endian), and ends when the
// forwarder is gone.
type Forwarder struct {
	socket *os.File
	alone  chan struct{} // closed when no successor has the socket any more

	mu     sync.Mutex     // guards the fields below
	newest int            // process ID of the successor that serves the clients
	ending syscall.Signal // SIGTERM or SIGINT if one was passed on, else 0
}

// newForwarder returns a forwarder and the socket for its successors.
func newForwarder() (k *Forwarder, theirs *os.File, err error) {
	if err := adoptOrphans(); err != nil {
		return nil, nil, err
	}
	ours, theirs, err := socketPair()
	return &Forwarder{socket: ours, alone: make(chan struct{})}, theirs, err
}

// begin follows the successors, of which the first has the process ID pid.
func (k *Forwarder) begin(pid int) {
	k.newest = pid
	go func() {
		defer close(k.alone)
		for {
			n, _, err := syscall.Recvfrom(int(k.socket.Fd()), make([]byte, 1), syscall.MSG_PEEK)
			if n <= 0 && err != syscall.EINTR {
				return
			}
			k.mu.Lock()
			k.readClaims()
			k.mu.Unlock()
		}
	}()
}

// readClaims reads the process IDs that successors have sent, without waiting for more. k.mu is held.
func (k *Forwarder) readClaims() {
	for {
		var pid [4]byte
		if n, _, _ := syscall.Recvfrom(int(k.socket.Fd()), pid[:], syscall.MSG_DONTWAIT); n != len(pid) { // nothing more has come
			return
		}
		k.newest = int(binary.BigEndian.Uint32(pid[:]))
		if k.ending != 0 { // the signal went to a process that was being replaced
			_ = syscall.Kill(k.newest, k.ending) // fails if the process has ended
		}
	}
}

// Pass sends a signal to the newest successor.
func (k *Forwarder) Pass(s os.Signal) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.readClaims()
	number := s.(syscall.Signal)
	if number == syscall.SIGTERM || number == syscall.SIGINT {
		k.ending = number
	}
	_ = syscall.Kill(k.newest, number) // fails if the process has ended, and then Wait returns
}

// Wait passes signals on until all successors have ended. It returns an error unless the newest one has ended with status 0.
func (k *Forwarder) Wait(signals <-chan os.Signal) error {
	debug.FreeOSMemory()
	go func() {
		for s := range signals {
			k.Pass(s)
		}
	}()
	type end struct {
		pid    int
		status syscall.WaitStatus
	}
	ends := make(chan end)
	go func() {
		defer close(ends)
		for {
			var status syscall.WaitStatus
			if pid, err := syscall.Wait4(-1, &status, 0, nil); err == nil {
				ends <- end{pid, status}
			} else if err != syscall.EINTR {
				return
			}
		}
	}()
	statuses := map[int]syscall.WaitStatus{}
	for alone := k.alone; ; {
		select {
		case e, more := <-ends:
			if more {
				statuses[e.pid] = e.status
			} else {
				ends = nil
			}
		case <-alone:
			alone = nil
		}
		if alone != nil {
			continue
		}
		switch status, known := statuses[k.newest]; { // newest does not change any more
		case known && status.Signaled():
			return fmt.Errorf("process %d, which served the clients, was killed by a signal: %v", k.newest, status.Signal())
		case known && status.ExitStatus() != 0:
			return fmt.Errorf("process %d, which served the clients, exited with status %d", k.newest, status.ExitStatus())
		case known || ends == nil:
			return nil
		}
	}
}

// endWithForwarder ends this process by SIGTERM when its forwarder is gone: whoever has killed the forwarder meant the program.
func endWithForwarder(socket *os.File) {
	_, _ = socket.Read(make([]byte, 1))            // the forwarder sends nothing
	_ = syscall.Kill(os.Getpid(), syscall.SIGTERM) // a process may always send signals to itself
}
