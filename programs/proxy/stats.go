package proxy

import (
	"net"
	"strconv"
	"time"

	"kvorum/proxy"
)

// statsTimeout is how long a program that asks for the statistics may take to read them.
const statsTimeout = 5 * time.Second

// serveStats sends the statistics to everybody who connects to the port, until the listener is closed.
func serveStats(ln net.Listener, p *proxy.Proxy) {
	for {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		_ = c.SetDeadline(time.Now().Add(statsTimeout)) // a connection that is broken already fails below
		_, _ = c.Write(p.Report().Append(nil))          // a reader that has left needs nothing
		_ = c.Close()
	}
}

// listenStats opens the statistics port. It returns nil if there is to be none.
func (o *options) listenStats() (net.Listener, error) {
	if o.statsPort == 0 {
		return nil, nil
	}
	return net.Listen("tcp", net.JoinHostPort(o.statsAddr, strconv.FormatInt(o.statsPort, 10)))
}

// closeStats closes the statistics port, if there is one.
func (r *running) closeStats() {
	if r.stats != nil {
		_ = r.stats.Close() // nothing is left to do about a socket that does not close
	}
}
