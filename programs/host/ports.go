package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"syscall"
	"time"

	"kvorum/client"
	"kvorum/client/topology"
)

// checkLocal returns an error unless a name or an address is this machine's.
func (m machine) checkLocal(host string) error {
	ips, err := m.resolver.Lookup(context.Background(), host)
	if err != nil {
		return fmt.Errorf("these are the files of the host %s, whose name does not resolve here. Add it to DNS or /etc/hosts: %w", host, err)
	}
	own, err := m.resolver.Host().Addrs()
	if err != nil {
		return err
	}
	for _, ip := range ips {
		if ip.IsLoopback() || slices.Contains(own, ip) {
			return nil
		}
	}
	return fmt.Errorf("wrong host: these are the files of %s (%s), and this machine has the addresses %v", host, ips[0], own)
}

// checkFree returns an error if another process has a port of some services. The package's own server is about to release its port.
func (s *session) checkFree(services []service, stockOn bool) error {
	bind := ""
	if s.self().isIP() {
		bind = s.Host
	}
	for _, own := range services {
		if state, _ := s.exec("systemctl", "show", "--value", "--property=SubState", own.unit()); state == "start" { // it is loading its data
			continue
		}
		for _, port := range own.ports() {
			if stockOn && port == defaultPort {
				continue
			}
			l, err := s.resolver.Host().Listen(net.ListenConfig{}, "tcp", net.JoinHostPort(bind, strconv.Itoa(port)))
			if err != nil {
				return fmt.Errorf("%s needs port %d: %s. Stop the process that ss -ltnp shows there, or use kvorum init --port", own.unit(), port, client.Reason(err))
			}
			l.Close()
		}
	}
	return nil
}

// checkPeers returns an error if this host is new, other hosts run, and none of them accepts the CA and the password of its files.
func (s *session) checkPeers() error {
	if s.force || exists(s.etc(hostFile)) { // then checkOccupant has compared the IDs
		return nil
	}
	// A rejection must repeat. A host that is being installed also resets a connection: its checkFree listens for a moment.
	rejection := s.rejectionByPeers()
	if rejection != nil {
		time.Sleep(askEvery)
		rejection = s.rejectionByPeers()
	}
	if rejection == nil {
		return nil
	}
	return fmt.Errorf("the running hosts reject these files, which seem to be from another kvorum init: %w\n"+
		"Nothing was installed. Use the original directory, or see \"A lost directory\" in docs/ops/production.md. --force skips this check", rejection)
}

// rejectionByPeers returns the error of another host that has accepted a connection, unless some host accepts the login.
func (s *session) rejectionByPeers() (rejection error) {
	for _, a := range s.survey(s.all(dataServer)) {
		if a.host == s.Host || client.IsTimeout(a.err) || isExpired(a.err) {
			continue
		}
		if a.err == nil {
			return nil
		}
		if failure, ok := errors.AsType[*net.OpError](a.err); !ok || failure.Op != "dial" {
			rejection = cmp.Or(rejection, a.err)
		}
	}
	return rejection
}

// absentHost is a host of which no port is open.
type absentHost struct {
	name    string
	refuses bool
	err     error
}

// probeOthers tries the ports that this host needs on the others of d. closed is about hosts that run, but cannot be used.
func (s *session) probeOthers(d *deployment) (absent []absentHost, closed error) {
	closed = s.await(stepTimeout/2, func() (closed error) { // a host may be starting its services right now
		absent = nil
		for _, m := range d.Hosts {
			services := slices.DeleteFunc(s.services(m), func(other service) bool { return other.program == proxy })
			failures, tried := s.probe(services)
			switch {
			case len(failures) == tried:
				absent = append(absent, absentHost{m.Name, errors.Is(failures[0], syscall.ECONNREFUSED), failures[0]})
			case len(failures) > 0:
				closed = errors.Join(closed, errors.Join(failures...))
			default:
				if err := s.survey(services[:1])[0].err; err != nil {
					closed = errors.Join(closed, fmt.Errorf("%w. Is it installed from the same kvorum init?", err))
				}
			}
		}
		return closed
	})
	return absent, closed
}

func (m machine) probe(services []service) (failures []error, tried int) {
	var ports []int
	for _, s := range services {
		ports = append(ports, s.port)
		if s.bus != 0 {
			ports = append(ports, s.bus)
		}
	}
	failures = topology.AskAll(ports, func(port int) error {
		conn, err := client.Dialer{Timeout: askTimeout, Resolver: m.resolver}.Connect(context.Background(), client.Address(services[0].host, port))
		if err != nil {
			return fmt.Errorf("port %d of %s is closed or unreachable (%w). Check that host, its services and the firewall", port, services[0].host, err)
		}
		return conn.Close()
	})
	return slices.DeleteFunc(failures, func(err error) bool { return err == nil }), len(ports)
}
