package proxy

import "kvorum/proxy/backend"

// What the tests in package proxy_test use. They start servers, and package server imports this package.
const WaitTimeout, DeposedGrace = waitTimeout, backend.DeposedGrace

var StartProxy, DialProxy = startProxy, dialProxy

// FilesReserved returns how many file descriptors clients do not get.
func (p *Proxy) FilesReserved() int { return p.files.size(1 << 20) }

// AwaitLoops returns when every event loop has run what was posted to it before.
func (p *Proxy) AwaitLoops() {
	for _, lp := range p.loops {
		done := make(chan struct{})
		lp.net.Post(func() { close(done) })
		<-done
	}
}
