package server

import (
	"os"
	"syscall"
	"time"

	"kvorum/command"
)

// host implements command.ServerHost: the server as commands see it.
type host struct {
	*shutdown
	s *Server
}

// NowUs implements command.ServerHost.
func (h host) NowUs() int64 { return h.s.clock.NowUs() }

// ShiftClock implements command.ServerHost.
func (h host) ShiftClock(ms int64) { h.s.clock.ShiftWall(ms) }

// Sleep implements command.ServerHost.
func (h host) Sleep(us int64) {
	how := time.Duration(us) * time.Microsecond
	if h.s.cluster != nil {
		h.s.cluster.Sleep(how)
	} else {
		time.Sleep(how)
	}
}

// Log implements command.ServerHost.
func (h host) Log(text string) { h.s.log.Warningf("%s", text) }

// SetActiveExpire implements command.ServerHost.
func (h host) SetActiveExpire(on bool) { h.s.eng.SetActiveExpire(on) }

// Table implements command.ServerHost.
func (h host) Table() *command.Table { return h.s.table }

// Segfault implements command.ServerHost.
func (h host) Segfault() {
	page, err := syscall.Mmap(-1, 0, os.Getpagesize(), syscall.PROT_READ, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	if err != nil {
		panic(err) // an abnormal end is what DEBUG SEGFAULT asks for
	}
	page[0] = 'x'
}
