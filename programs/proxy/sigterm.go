package proxy

import (
	"syscall"
	"time"
)

// announceEnd follows SIGTERM. The page for health checks says from now on that the proxy wants no clients, and the proxy serves as before for
// the time of --shutdown-delay, in which load balancers turn away from it. SIGINT or another SIGTERM ends this time, and is returned.
func (r *running) announceEnd() (last syscall.Signal) {
	r.leaving.Store(true)
	if r.shutdownDelay == 0 {
		return syscall.SIGTERM
	}
	r.log.Noticef("The proxy exits in %d seconds, and accepts clients until then", r.shutdownDelay)
	for over := time.After(time.Duration(r.shutdownDelay) * time.Second); ; {
		select {
		case <-over:
			return syscall.SIGTERM
		case s := <-r.signals:
			if s == syscall.SIGTERM || s == syscall.SIGINT {
				return s.(syscall.Signal)
			}
		}
	}
}
