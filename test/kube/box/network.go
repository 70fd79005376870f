package box

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"golang.org/x/net/dns/dnsmessage"
)

// networks counts the networks of this process.
var networks atomic.Int32

// Network is a bridge with a name server. The test itself is a host on it, at Gateway.
type Network struct {
	Gateway netip.Addr
	bridge  string
	search  string
	given   atomic.Int32 // addresses that have been given out; none is given twice
}

// NewNetwork makes a network. resolve returns the addresses of a name without its last dot; search has the domains that hosts
// try behind a name, with blanks between them.
func NewNetwork(t testing.TB, search string, resolve func(name string) []netip.Addr) *Network {
	number := networks.Add(1)
	n := &Network{Gateway: netip.AddrFrom4([4]byte{10, byte(number), 0, 1}), bridge: fmt.Sprint("bridge", number), search: search}
	n.given.Store(1)
	// A bridge without an address of its own takes that of a port, and changes it when the port goes.
	if err := run("sh", "-ec", fmt.Sprintf("ip link add %[1]s address 02:00:00:00:00:%02[3]x type bridge; ip address add %[2]s/16 dev %[1]s; ip link set %[1]s up", n.bridge, n.Gateway, number)); err != nil {
		t.Fatal(err)
	}
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(n.Gateway, 53)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	go serveNames(conn, resolve)
	return n
}

func serveNames(conn *net.UDPConn, resolve func(string) []netip.Addr) {
	buf := make([]byte, 1500)
	for {
		size, from, err := conn.ReadFromUDP(buf)
		if err != nil {
			return
		}
		var m dnsmessage.Message
		if m.Unpack(buf[:size]) != nil || len(m.Questions) != 1 {
			continue
		}
		q := m.Questions[0]
		m.Response, m.Authoritative, m.RecursionAvailable, m.Additionals = true, true, true, nil
		addresses := resolve(strings.TrimSuffix(q.Name.String(), "."))
		if len(addresses) == 0 {
			m.RCode = dnsmessage.RCodeNameError
		}
		for _, a := range addresses {
			if q.Type == dnsmessage.TypeA {
				m.Answers = append(m.Answers, dnsmessage.Resource{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: a.As4()}})
			}
		}
		if reply, err := m.Pack(); err == nil {
			_, _ = conn.WriteToUDP(reply, from) // the host may be gone
		}
	}
}

func (n *Network) nextAddress() netip.Addr {
	number, a := n.given.Add(1), n.Gateway.As4()
	return netip.AddrFrom4([4]byte{a[0], a[1], byte(number >> 8), byte(number)})
}

// Host is a network namespace with an address that no host had before. Its containers also share /dev/shm.
type Host struct {
	Name    string
	Address netip.Addr
	holder  *exec.Cmd // the process that keeps the namespace
	link    string
	dir     string
}

// AddHost makes a host.
func (n *Network) AddHost(name string) (*Host, error) {
	h := &Host{Name: name, Address: n.nextAddress(), holder: exec.Command("sleep", "infinity")}
	h.link = fmt.Sprintf("v%x", h.Address.As4())
	h.holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	var err error
	if h.dir, err = os.MkdirTemp("", "host"); err != nil {
		return nil, err
	}
	if err := h.holder.Start(); err != nil {
		return nil, err
	}
	pid := strconv.Itoa(h.holder.Process.Pid)
	return h, errors.Join(
		os.Mkdir(h.dir+"/shm", 0), os.Chmod(h.dir+"/shm", 0o777|os.ModeSticky),
		os.WriteFile(h.dir+"/resolv.conf", fmt.Appendf(nil, "nameserver %s\nsearch %s\noptions ndots:5\n", n.Gateway, n.search), 0o644),
		os.WriteFile(h.dir+"/hosts", fmt.Appendf(nil, "127.0.0.1 localhost\n%s %s\n", h.Address, name), 0o644),
		run("ip", "link", "add", h.link, "up", "master", n.bridge, "type", "veth", "peer", "name", "eth0", "netns", pid),
		run("nsenter", "--target", pid, "--net", "sh", "-ec", fmt.Sprintf("ip link set lo up; ip address add %s/16 dev eth0; ip link set eth0 up", h.Address)))
}

// Unplug takes the host off the network: it tells nobody of whatever happens to it afterwards.
func (h *Host) Unplug() { _ = run("ip", "link", "delete", h.link) } // the link may be gone already

// Remove removes a host whose containers have ended.
func (h *Host) Remove() {
	h.Unplug()
	_ = h.holder.Process.Kill() // an error says that it has ended
	_ = h.holder.Wait()
}
