package drive

import (
	"time"

	"golang.org/x/sys/unix"
)

// poller tells which connections can be read or written.
type poller struct {
	epfd   int
	events []unix.EpollEvent
	self   []unix.PollFd // the epoll descriptor, for waits shorter than a millisecond
}

func newPoller() (*poller, error) {
	epfd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, err
	}
	return &poller{epfd: epfd, events: make([]unix.EpollEvent, 256), self: []unix.PollFd{{Fd: int32(epfd), Events: unix.POLLIN}}}, nil
}

func (p *poller) close() error { return unix.Close(p.epfd) }

// add watches connection number id for replies.
func (p *poller) add(fd, id int) error {
	return unix.EpollCtl(p.epfd, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(id)})
}

// want says whether the connection also waits to become writable.
func (p *poller) want(fd, id int, writable bool) error {
	e := unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(id)}
	if writable {
		e.Events |= unix.EPOLLOUT
	}
	return unix.EpollCtl(p.epfd, unix.EPOLL_CTL_MOD, fd, &e)
}

// wait calls fn for each connection that is ready. It waits for at most limit, to the microsecond.
func (p *poller) wait(limit time.Duration, fn func(id int) error) error {
	ms := int(limit / time.Millisecond)
	if limit%time.Millisecond != 0 {
		timeout := unix.NsecToTimespec(int64(limit))
		if _, err := unix.Ppoll(p.self, &timeout, nil); err != nil && err != unix.EINTR {
			return err
		}
		ms = 0
	}
	n, err := unix.EpollWait(p.epfd, p.events, ms)
	if err != nil && err != unix.EINTR {
		return err
	}
	for i := range max(n, 0) {
		if err := fn(int(p.events[i].Fd)); err != nil {
			return err
		}
	}
	return nil
}
