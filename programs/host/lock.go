package host

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// lock excludes other kvorum host commands on this machine, until unlock or the end of the process.
func (m machine) lock() (unlock func(), err error) {
	path := m.path("run/kvorum-host.lock")
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, err
	}
	dir, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		dir.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, errors.New("another kvorum host command is running on this machine; one continues even after its ssh connection has broken. " +
				"Nothing was changed. Repeat this command when that one has ended")
		}
		return nil, fmt.Errorf("cannot lock %s: %w", path, err)
	}
	return func() {
		_ = syscall.Flock(int(dir.Fd()), syscall.LOCK_UN) // closing is enough, unless a child process has a copy of the descriptor
		dir.Close()
	}, nil
}
