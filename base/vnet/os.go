package vnet

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"

	"kvorum/base/clock"
)

// OS is the Host of the operating system.
type OS struct{}

// Dial implements Host.
func (OS) Dial(ctx context.Context, options *net.Dialer, network, address string) (net.Conn, error) {
	return options.DialContext(ctx, network, address)
}

// Listen implements Host.
func (OS) Listen(options net.ListenConfig, network, address string) (net.Listener, error) {
	return options.Listen(context.Background(), network, address)
}

// Lookup implements Host, with the hosts file and DNS.
func (OS) Lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	// A shared net.Resolver would merge a retry with the lookup that hangs.
	system := net.Resolver{PreferGo: net.DefaultResolver.PreferGo, Dial: net.DefaultResolver.Dial}
	found, err := system.LookupIPAddr(ctx, host)

	var addrs []netip.Addr
	for _, a := range found {
		if ip, ok := netip.AddrFromSlice(a.IP); ok {
			addrs = append(addrs, ip.Unmap().WithZone(a.Zone))
		}
	}
	return addrs, err
}

// Addrs implements Host.
func (OS) Addrs() (addrs []netip.Addr, err error) {
	own, err := net.InterfaceAddrs()
	for _, a := range own {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			addrs = append(addrs, prefix.Addr().Unmap())
		}
	}
	return addrs, err
}

// TryBind implements Host.
func (OS) TryBind(ip netip.Addr) error {
	socket, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 0)))
	if err != nil {
		return err
	}
	return socket.Close()
}

// Pair implements Host, with Unix sockets.
func (OS) Pair() (a, b net.Conn, err error) {
	syscall.ForkLock.RLock() // no child process must inherit the descriptors
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fds[0])
		syscall.CloseOnExec(fds[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}

	fileA, fileB := os.NewFile(uintptr(fds[0]), "relay"), os.NewFile(uintptr(fds[1]), "relay")
	defer fileA.Close()
	defer fileB.Close()
	a, err = net.FileConn(fileA)
	if err != nil {
		return nil, nil, err
	}
	b, err = net.FileConn(fileB)
	if err != nil {
		return nil, nil, errors.Join(err, a.Close())
	}
	return a, b, nil
}

// Clock implements Host.
func (OS) Clock() clock.Clock { return clock.New() }
