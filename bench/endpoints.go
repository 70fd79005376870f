//go:build linux

package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"kvorum/bench/launch"
	"kvorum/bench/load"
)

// The patterns of patterns.go on one server, on the default deployment, and through its proxy port.

// endpoint is a port to which applications connect.
type endpoint struct {
	*run
	address   string
	encrypted bool
	password  string           // of appUser; empty: clients do not authenticate
	servers   []*launch.Server // the master comes first
	others    []*launch.Server // further processes whose CPU time counts
}

func patternsOnOneServer(r *run) {
	generated := r.runInit()
	plain, encrypted, sides := map[*side]*endpoint{}, map[*side]*endpoint{}, r.withDefaultPeers()
	for _, s := range sides {
		srv := r.start(s.Program, "--tls-port", r.freePort(), "--include", r.writeConfig(generated.tls()))
		plain[s] = &endpoint{run: r, address: srv.Addr, servers: []*launch.Server{srv}}
		encrypted[s] = &endpoint{run: r, address: r.otherPort(srv, "tls-port").Addr, encrypted: true, servers: plain[s].servers}
	}
	all := appPatterns()
	r.comparePatterns(all, sides, plain)
	if r.rowFilter.MatchString(hugeBroadcast.title) { // the clients of all sides together would exceed a usual limit of open files
		r.compare(hugeBroadcast.title, longRuns, sides, func(s *side) metrics { return plain[s].connectClients(hugeBroadcast)() })
	}
	overTLS := slices.Clone(all[1:4])
	for i := range overTLS {
		overTLS[i].title += ", TLS"
	}
	r.comparePatterns(overTLS, sides, encrypted)
}

func patternsOnDefaultDeployment(r *run) {
	generated := r.runInit()
	endpoints, sides := map[*side]*endpoint{}, r.withDefaultPeers()
	for _, s := range sides {
		endpoints[s] = r.masterEndpoint(s.Program, generated)
	}
	r.comparePatterns(appPatterns(), sides, endpoints)
}

func patternsThroughProxyPort(r *run) {
	generated := r.runInit()
	endpoints, sides := map[*side]*endpoint{}, r.kvorumAnd(r.kvorum("a direct connection"))
	for _, s := range sides {
		endpoints[s] = r.masterEndpoint(s.Program, generated)
		if s.role != baseline {
			endpoints[s].addProxy(s.Program, generated)
		}
	}
	r.comparePatterns(appPatterns(), sides, endpoints)
}

// comparePatterns adds a row with the CPU time of each pattern. Its clients stay connected for all rounds.
func (r *run) comparePatterns(patterns []pattern, sides []*side, endpoints map[*side]*endpoint) {
	for _, p := range patterns {
		if !r.rowFilter.MatchString(p.title) {
			continue
		}
		r.scope(func() {
			rounds := map[*side]func() metrics{}
			for _, s := range sides {
				rounds[s] = endpoints[s].connectClients(p)
			}
			r.compare(p.title, longBursts, sides, func(s *side) metrics { return rounds[s]() })
		})
	}
}

// connectClients prepares a pattern on empty servers, and returns the measurement of a round.
func (e *endpoint) connectClients(p pattern) (round func() metrics) {
	e.do(e.servers[0], "FLUSHALL")
	e.configure("notify-keyspace-events", "")
	jobs, operations := p.prepare(e)
	processes := slices.Concat(e.servers, e.others)
	return func() metrics {
		before := e.cpu(processes...)
		e.parallel(len(jobs), func(i int) { jobs[i]() })
		return metrics{cost("", 1e6*(e.cpuAfterLoad(processes...)-before)/float64(operations), "µs")}
	}
}

// masterEndpoint starts the data servers of a deployment.
func (r *run) masterEndpoint(p launch.Program, generated initOutput) *endpoint {
	group := r.startGroupAsInit(p, generated)
	return &endpoint{run: r, address: r.otherPort(group[0], "tls-port").Addr, encrypted: true, password: generated.appPassword, servers: group}
}

// poolPlacement matches the lines of init's proxy pool that name its host and its Sentinels.
var poolPlacement = regexp.MustCompile(`(?m)^  (listen|servers|sentinels|sentinel_user|sentinel_auth):.*\n`)

// addProxy starts a Sentinel and the proxy of init, and makes the proxy's port the endpoint.
func (e *endpoint) addProxy(p launch.Program, generated initOutput) {
	sentinelPort, proxyPort := e.freePort(), e.freePort()
	monitor := fmt.Sprintf("tls-port %s\nsentinel monitor bench %s 1\n", sentinelPort, strings.Replace(e.address, ":", " ", 1))
	sentinel := e.own(launch.StartSentinelWith(e.ctx, p, strings.Join(generated.tls(), "")+monitor))
	e.await(func() bool { return strings.Contains(e.do(sentinel, "INFO", "sentinel"), ",slaves=2,") })

	dir := e.tempDir("")
	pool := poolPlacement.ReplaceAllString(generated.proxyPool, "") +
		fmt.Sprintf("  listen: 127.0.0.1:%s\n  servers: [\"%s:1 bench\"]\n  sentinels: 127.0.0.1:%s\n", proxyPort, e.address, sentinelPort)
	e.check(os.WriteFile(filepath.Join(dir, "proxy.yml"), []byte(pool), 0o600))
	proxy := e.daemon(e.command(p.Binary, "proxy", "-c", filepath.Join(dir, "proxy.yml"), "-o", filepath.Join(dir, "proxy.log")))
	e.address, e.others = "127.0.0.1:"+proxyPort, []*launch.Server{{Process: proxy}}
	e.await(func() bool {
		e.require(proxy.Alive(), "the proxy has exited")
		conn, err := load.DialTLS(e.address)
		return err == nil && conn.Close() == nil
	})
}

// configure sets a directive on all data servers.
func (e *endpoint) configure(name, value string) {
	for _, srv := range e.servers {
		e.do(srv, "CONFIG", "SET", name, value)
	}
}

// connect opens an authenticated connection, which the caller closes.
func (e *endpoint) connect() *load.Skimmer {
	dial := load.DialTLS
	if !e.encrypted {
		dial = func(address string) (net.Conn, error) { return net.Dial("tcp", address) }
	}
	conn, err := dial(e.address)
	e.check(err)
	c := load.NewSkimmer(conn)
	if e.password != "" {
		e.check(c.Do(load.BatchOf("AUTH " + appUser + " " + e.password)))
	}
	return c
}

// client opens a connection until the end of the scope, and sends some commands.
func (e *endpoint) client(commands ...string) *load.Skimmer {
	c := e.connect()
	e.cleanup(func() { _ = load.Reset(c.Conn) }) // fails if the server has gone
	e.check(c.Do(load.BatchOf(commands...)))
	return c
}

// inTurn returns a function that sends each batch when the one before has its replies.
func (e *endpoint) inTurn(c *load.Skimmer, batches ...load.Batch) func() {
	return func() {
		for _, b := range batches {
			e.checkFast(c.Do(b))
		}
	}
}

// checkFast is check for each request. If the section has failed elsewhere, its servers are killed, so that an error follows.
func (e *endpoint) checkFast(err error) {
	if err != nil {
		e.check(err)
	}
}
