package host

// Hosts take turns at restarts and changes of the whole deployment.

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/process"
)

// A host that loses power closes no connections, so a claim expires unless a PING renews it.
const (
	claimRenewal = 2 * time.Second
	claimExpiry  = 20 * time.Second
)

// claimPrefix begins the name of the connections by which a host tells the others that it is restarting or stopping.
const claimPrefix = "kvorum-host:"

// claim returns an error if the command runs on another host too, as under Ansible without "serial: 1". Each host first opens a named
// connection to every host, and then looks for those of others. The claim ends with the process.
func (s *session) claim() (release func(), err error) {
	release = s.announce()
	if rivals := s.rivals(); len(rivals) > 0 {
		err = fmt.Errorf("kvorum host is running on %s, too. Take one host at a time", rivals[0])
	}
	return release, err
}

// rivals returns the other hosts that have announced a claim.
func (s *session) rivals() []string {
	return slices.Concat(topology.AskAll(s.addresses(s.Port), func(address string) (hosts []string) {
		list, err := s.at(address)("CLIENT", "LIST", "TYPE", "normal")
		if err != nil && !client.IsTimeout(err) { // see survey
			list, _ = s.at(address)("CLIENT", "LIST", "TYPE", "normal") // a host that is down has no claims
		}
		for line := range strings.Lines(string(list.Str)) {
			fields := client.ClientFields(line)
			idle, _ := strconv.Atoi(fields["idle"])
			expired := time.Duration(idle)*time.Second > claimExpiry
			if other, claims := strings.CutPrefix(fields["name"], claimPrefix); claims && other != s.Host && !expired {
				hosts = append(hosts, other)
			}
		}
		return hosts
	})...)
}

// announce opens the connections of a claim.
func (s *session) announce() (release func()) {
	dialer := s.dialer
	dialer.Name = claimPrefix + s.Host
	conns := topology.AskAll(s.addresses(s.Port), func(address string) *client.Conn {
		conn, _ := dialer.Dial(context.Background(), address) // vacate checks the hosts that are down
		return conn
	})
	conns = slices.DeleteFunc(conns, func(conn *client.Conn) bool { return conn == nil })
	ctx, cancel := context.WithCancel(context.Background())
	for _, conn := range conns {
		go renewClaim(ctx, conn)
	}
	return func() {
		cancel()
		for _, conn := range conns {
			conn.Close()
		}
	}
}

func renewClaim(ctx context.Context, conn *client.Conn) {
	conn.SetTimeout(defaultTimeout)
	for {
		if _, err := conn.Do("PING"); err != nil || !process.Pause(ctx, claimRenewal) {
			return
		}
	}
}

// awaitClaim is claim that waits for its turn. Of hosts that see each other, that with the lowest name keeps its claim, and the others
// only watch until it has finished. So one proceeds, however slow the connections are.
func (s *session) awaitClaim() (release func(), err error) {
	busy := func(rivals []string) error { return fmt.Errorf("kvorum host is running on %s", slices.Min(rivals)) }
	err = s.await(s.timeout, func() error {
		if release == nil {
			if rivals := s.rivals(); len(rivals) > 0 {
				return busy(rivals)
			}
			release = s.announce()
		}
		rivals := s.rivals()
		if len(rivals) == 0 {
			return nil
		}
		if slices.Min(rivals) < s.Host {
			release()
			release = nil
		}
		return busy(rivals)
	})
	if err != nil && release != nil {
		release()
	}
	return release, err
}
