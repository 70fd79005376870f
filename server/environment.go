package server

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"
	"syscall"

	"kvorum/base/vfs"
	"kvorum/base/vnet"
)

// environment is where a server runs. The zero value is the real machine, in a process that belongs to another program.
type environment struct {
	ownsProcess bool      // the process, with Go's heap and its garbage collector, is the server's alone: Main runs it
	network     vnet.Host // nil: the operating system's
	disk        vfs.FS    // nil: likewise
	cpus        int       // 0: as many as the process may use
}

func (e environment) fileSystem() vfs.FS { return cmp.Or[vfs.FS](e.disk, vfs.OS{}) }

// isLocalIP reports whether an IP address is one of this host.
func (e environment) isLocalIP(text string) bool {
	ip, err := netip.ParseAddr(text)
	if err != nil {
		return false
	}
	host := vnet.OrOS(e.network)
	if own, err := host.Addrs(); err == nil {
		return slices.Contains(own, ip.Unmap())
	}
	return !errors.Is(host.TryBind(ip), syscall.EADDRNOTAVAIL)
}
