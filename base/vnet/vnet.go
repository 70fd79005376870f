// Package vnet is the network as one process sees it. Like package vfs, it exists so that tests can replace the real thing: test/lab
// runs whole deployments on virtual hosts, in virtual time.
//
// A Host is passed as a value, and nil means the operating system. Most code gets it inside a resolve.Resolver, which adds the rules
// for host names. The epoll loop needs real sockets, so a virtual host works only with the build tag portable.
//
// Any goroutine may call any method. Errors are those of package net.
package vnet

import (
	"context"
	"net"
	"net/netip"

	"kvorum/base/clock"
)

// Host is a process's access to the network of its machine.
type Host interface {
	// Dial connects to IP:PORT or to a Unix socket, with the timeout and the local address of options.
	Dial(ctx context.Context, options *net.Dialer, network, address string) (net.Conn, error)
	// Listen opens a listening socket.
	Listen(options net.ListenConfig, network, address string) (net.Listener, error)
	// Lookup returns the addresses of a host name, the best first, and returns soon after ctx ends.
	Lookup(ctx context.Context, name string) ([]netip.Addr, error)
	// Addrs returns the IP addresses of the machine's interfaces. A hardened service may not list them.
	Addrs() ([]netip.Addr, error)
	// TryBind returns the error of binding a socket to an address. Without ip_nonlocal_bind, only the machine's own addresses have none.
	TryBind(ip netip.Addr) error
	// Pair returns two sockets that are connected to each other.
	Pair() (a, b net.Conn, err error)
	// Clock returns a new clock that shows the time in which this network runs.
	Clock() clock.Clock
}

// OrOS returns h, or the operating system if h is nil.
func OrOS(h Host) Host {
	if h == nil {
		return OS{}
	}
	return h
}
