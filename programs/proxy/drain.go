package proxy

import (
	"os"
	"syscall"
	"time"

	"kvorum/process"
	"kvorum/proxy"
)

const (
	drainMax   = 5 * time.Second      // how long the requests under way may take when the proxy ends
	drainEvery = 2 * time.Millisecond // pause between two checks for clients that can go

	takeoverWaitDefault = 30 // seconds
)

// drain lets all clients go, to the successor as far as possible. successor is nil if no process has taken over. The listeners have ended.
func (r *running) drain(successor *process.Successor) {
	how := proxy.Parting{Carry: successor != nil}
	limit := time.NewTimer(time.Duration(r.takeoverWait) * time.Second)
	end := func() {
		if !how.End {
			how.End = true
			limit.Reset(drainMax)
		}
	}
	var successorGone <-chan struct{}
	if successor == nil {
		end()
	} else {
		successorGone = successor.Gone
		defer successor.Close()
	}
	for {
		moreCome := how.Carry && !isClosed(r.received) // an earlier process still sends clients, which are passed on
		carried, remaining := r.proxy.Dismiss(how)
		if len(carried) > 0 {
			if err := r.sendClients(successor.Line, carried); err != nil {
				r.log.Warningf("Process %d takes no more clients: %v", successor.Pid, err)
				how.Carry = false
				end()
			}
		}
		if remaining == 0 && !moreCome {
			return
		}
		select {
		case <-time.After(drainEvery):
		case <-successorGone:
			successorGone, how.Carry = nil, false
			end()
		case <-limit.C:
			if how.End {
				r.log.Warningf("%d connections are closed with replies still pending", remaining)
				return
			}
			r.log.Noticef("Process %d closes its last %d connections: --takeover-wait has expired", os.Getpid(), remaining)
			end()
		case s := <-r.signals:
			r.passOn(s)
			if s == syscall.SIGINT {
				return
			} else if s == syscall.SIGTERM {
				end()
			}
		}
	}
}

// passOn gives a signal to the process that serves the clients, if this process stays as its supervisor.
func (r *running) passOn(s os.Signal) {
	if k := r.lineage.Forwarder; k != nil {
		k.Pass(s)
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
