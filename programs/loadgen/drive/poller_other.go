//go:build !linux

package drive

import (
	"time"

	"golang.org/x/sys/unix"
)

// poller tells which connections can be read or written. Its cost grows with their number.
type poller struct{ fds []unix.PollFd }

func newPoller() (*poller, error) { return &poller{}, nil }

func (p *poller) close() error { return nil }

// add watches connection number id for replies.
func (p *poller) add(fd, id int) error {
	for len(p.fds) <= id {
		p.fds = append(p.fds, unix.PollFd{Fd: -1})
	}
	p.fds[id] = unix.PollFd{Fd: int32(fd), Events: unix.POLLIN}
	return nil
}

// want says whether the connection also waits to become writable.
func (p *poller) want(fd, id int, writable bool) error {
	p.fds[id].Events = unix.POLLIN
	if writable {
		p.fds[id].Events |= unix.POLLOUT
	}
	return nil
}

// wait calls fn for each connection that is ready. It waits for at most limit, to the millisecond.
func (p *poller) wait(limit time.Duration, fn func(id int) error) error {
	_, err := unix.Poll(p.fds, int(limit/time.Millisecond))
	if err != nil && err != unix.EINTR {
		return err
	}
	for id := range p.fds {
		if p.fds[id].Revents != 0 {
			if err := fn(id); err != nil {
				return err
			}
		}
	}
	return nil
}
