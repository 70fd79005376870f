//go:build portable

package lab

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/slot"
	"kvorum/client"
)

// Clusters that an operator forms by hand. Their nodes have the files of kvorum init, but no kvorum host install arranges them.

// serverDefaults takes back what kvorum init adds to the persistence and the failover of a server.
var serverDefaults = []string{
	"appendonly no", `save ""`, "shutdown-on-sigterm default", "repl-backlog-size 1mb", "repl-backlog-disk-size 0",
	"min-sync-replicas 0", "repl-fast-failover no", "cluster-node-timeout 5000", "cluster-replica-validity-factor 10", "cluster-spread-delay 0",
	"min-sync-restart-wait 0", "cluster-spread-first-delay 0",
	"repl-diskless-sync-delay 0", // not a default: it spares each resync five seconds
}

// initNodes writes the files of nine hosts, A to I, with room for three nodes on each.
func (l *Lab) initNodes(args string) {
	l.Init("cluster --sync " + args + threeHosts + ",d.test,e.test,f.test,g.test,h.test,i.test")
}

func (l *Lab) lettered(letter rune) *Host { return l.Hosts[letter-'A'] }

// startNode starts the host's next node, which knows no other one.
func (h *Host) startNode(directives ...string) *Service {
	if len(h.services) == 0 {
		h.lab.Must(os.CopyFS(h.Path("etc/kvorum"), os.DirFS(h.Source())))
	}
	name := fmt.Sprint(Name, "-", ServerPort+len(h.services))
	h.lab.Must(errors.Join(os.MkdirAll(h.Path("var/lib/kvorum/"+name), 0o700), os.MkdirAll(h.Path("var/log/kvorum"), 0o700)))
	s := h.service(string(Server) + "@" + name + ".service")
	s.enabled = true
	s.Configure("%s", strings.Join(slices.Concat(serverDefaults, directives), "\n"))
	startAll(s)
	return s
}

// startAll starts services, and waits until they have loaded their data.
func startAll(services ...*Service) {
	for _, s := range services {
		s.Start()
	}
	for _, s := range services {
		s.Host.lab.Must(s.awaitReady())
	}
}

// form starts a cluster. Each word of the layout is a shard, and each letter the host of a node, beginning with the master.
func (l *Lab) form(layout string, directives ...string) (masters, replicas []*Service) {
	if l.Hosts == nil {
		l.initNodes("--no-tls")
	}
	shards, masterOf := strings.Fields(layout), map[*Service]*Service{}
	for i, hosts := range shards {
		master := l.lettered(rune(hosts[0])).startNode(directives...)
		master.Must("CLUSTER", "ADDSLOTSRANGE", strconv.Itoa(i*slot.Count/len(shards)), strconv.Itoa((i+1)*slot.Count/len(shards)-1))
		masters = append(masters, master)
		for _, letter := range hosts[1:] {
			replica := l.lettered(letter).startNode(directives...)
			replicas, masterOf[replica] = append(replicas, replica), master
		}
	}
	all := slices.Concat(masters, replicas)
	for i, s := range all {
		s.Must("CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1))
		for _, other := range all[:i] {
			s.meet(other)
		}
	}
	for _, s := range replicas {
		l.Await(func() error { _, err := s.Call("CLUSTER", "REPLICATE", masterOf[s].id()); return err })
	}
	l.Await(l.Settled)
	return masters, replicas
}

func (s *Service) meet(other *Service) {
	s.Must("CLUSTER", "MEET", other.Host.IP().String(), strconv.Itoa(other.Port))
}

// address returns IP:PORT, by which kvorum cluster names a node.
func (s *Service) address() string { return client.Address(s.Host.IP().String(), s.Port) }

func (s *Service) keyCount() int { return int(s.Must("DBSIZE").Int) }

func (l *Lab) awaitClusterInfo(row string, nodes ...*Service) {
	l.T.Helper()
	for _, s := range nodes {
		l.Await(func() error { return mismatch(s.ask("CLUSTER INFO"), row) })
	}
}

// wantServed checks the first value that any master returns for a key.
func (l *Lab) wantServed(key, want string) {
	l.T.Helper()
	if by, have := served(l.Services(), "GET", key); string(have.Str) != want {
		l.T.Fatalf("%s is %q at %s, not %q", key, have.Str, by, want)
	}
}
