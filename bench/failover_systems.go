//go:build linux

package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/bench/load"
	"kvorum/client"
	"kvorum/resp"
)

const (
	hashTag      = "{b}" // in the first shard
	hashTagSlot  = 3300
	masterName   = "shop"
	sentinelPort = ":26379"
	clientWait   = 100 * time.Millisecond // after which a client looks for another master
)

var (
	// forPeers matches the lines of kvorum init that Redis and Valkey get.
	forPeers = regexp.MustCompile(`(?m)^(bind|dir |logfile |port |user admin |appendonly |repl-backlog-size |replicaof |replica-announce-ip ` +
		`|min-replicas|cluster-(enabled|node-timeout|announce-ip|allow-replica)|sentinel (monitor|announce-ip|down-after|failover-timeout|parallel)).*\n`)
	unready = regexp.MustCompile(`\nloading:1|master_link_status:down|sync_promise:broken|sync_failover_possible:0|sync_members_changing:1` +
		`|aof_rewrite_(in_progress|scheduled):1|role:master\s+connected_slaves:0`)
)

// deployFromInit starts kvorum, Redis or Valkey with the files of kvorum init.
func (d *testbed) deployFromInit() {
	project := filepath.Join(d.Dir, masterName)
	words := []string{"init", strings.ToLower(d.Kind), project, "--hosts", strings.Join(trialHosts, ",")}
	if !d.isAged() {
		words = append(words, "--no-tls")
	}
	if !d.Sync {
		words = append(words, "--async")
	}
	d.output(d.command(d.ours, words...))
	var description struct{ Passwords struct{ Admin string } }
	content, err := os.ReadFile(filepath.Join(project, "deployment.json"))
	d.check(err)
	d.check(json.Unmarshal(content, &description))
	d.password, d.survivor = description.Passwords.Admin, trialHosts[2]
	if d.isAged() {
		authority, err := os.ReadFile(filepath.Join(project, "ca.crt"))
		d.check(err)
		d.roots = x509.NewCertPool()
		d.roots.AppendCertsFromPEM(authority)
	}

	servers := d.install("server", "[0-9]*.conf")
	for _, address := range servers {
		d.poll(func() bool { return d.says(address, "\nloading:0", "INFO", "persistence") })
	}
	if d.Kind == clusterKind {
		d.shell("%q cluster create %s --replicas %d --yes --connection %q", d.ours, strings.Join(servers, " "), len(servers)/3-1, project+"/admin.connection")
	} else {
		d.must(servers[0], "REPLICAOF", "NO", "ONE")
		d.must(servers[0], "CONFIG", "REWRITE")
		d.poll(func() bool { return d.says(servers[0], "connected_slaves:2", "INFO", "replication") })
		d.install("sentinel", "sentinel.conf")
	}
	d.poll(d.isReady)
	d.master = d.services[0]
	d.require(d.findMaster() == d.master.address, "the first server is not the master")

	d.routes = []route{d.listRoute("direct", d.findMaster)}
	if d.IsRedis() {
		return
	}
	for _, host := range trialHosts {
		if d.Kind == sentinelKind && (host == d.survivor || d.isAged()) {
			file := filepath.Join(project, host, masterName+"-proxy.yml")
			d.check(os.WriteFile(file, []byte(d.localized(file)), 0o600))
			d.startService(host, "6629", d.Binary, "proxy", file)
		}
	}
	d.routes = append(d.routes, d.listRoute("proxied", d.proxyAddress))
}

func (d *testbed) proxyAddress() string { return d.survivor + ":6629" }

// localized returns the text of a host's file with the directories of the trial.
func (d *testbed) localized(file string) string {
	content, err := os.ReadFile(file)
	d.check(err)
	dir := filepath.Dir(file)
	return strings.NewReplacer("/var/lib/kvorum", d.disk(filepath.Base(dir)), "/var/log/kvorum", dir, "/etc/kvorum", dir).Replace(string(content))
}

// install starts a program for each file that matches a pattern, and returns their addresses.
func (d *testbed) install(program, pattern string) (addresses []string) {
	files, err := filepath.Glob(filepath.Join(d.Dir, masterName, "127.*", masterName+"-"+pattern))
	d.check(err)
	for _, file := range files {
		host, words := filepath.Base(filepath.Dir(file)), []string{d.Binary, program, file}
		text := d.localized(file)
		if d.IsRedis() {
			text, words = strings.Join(forPeers.FindAllString(text, -1), "")+"protected-mode no\n", []string{d.Binary, file}
		}
		if d.Name == "Valkey" && d.Kind == clusterKind {
			text += "shutdown-on-sigterm failover\n"
		}
		if program == "server" {
			text += "repl-diskless-sync-delay 0\n"
		} else if d.IsRedis() {
			words = append(words, "--sentinel")
		}
		if program == "server" && d.isAged() {
			text += d.agedDirectives()
		}
		value := func(directive string) string {
			return regexp.MustCompile(`(?m)^` + directive + ` (.*)`).FindStringSubmatch(text)[1]
		}
		d.check(errors.Join(os.MkdirAll(value("dir"), 0o700), os.WriteFile(file, []byte(text), 0o600)))
		port := value("port")
		if d.roots != nil {
			port = value("tls-port")
		}
		addresses = append(addresses, d.startService(host, port, words...).address)
	}
	return addresses
}

func (d *testbed) isReady() bool {
	return !slices.ContainsFunc(d.services, func(s *service) bool {
		switch {
		case s.words[1] == "proxy":
			return false
		case strings.HasSuffix(s.address, sentinelPort):
			return !d.says(s.address, "slaves=2,sentinels=3", "INFO", "sentinel")
		}
		info, err := d.ask(s.address, "INFO", "replication", "persistence")
		return err != nil || unready.Match(info.Str) || d.Kind == clusterKind && !d.says(s.address, "cluster_state:ok", "CLUSTER", "INFO")
	})
}

func (d *testbed) connect(address string, timeout time.Duration) (*client.Conn, error) {
	dialer := client.Dialer{User: "admin", Password: d.password, Timeout: timeout}
	if d.roots != nil {
		host, _, _ := strings.Cut(address, ":")
		dialer.TLS = &tls.Config{RootCAs: d.roots, ServerName: host}
	}
	return dialer.Dial(d.ctx, address)
}

// call returns an error reply as an error.
func call(conn *client.Conn, words ...string) (resp.Value, error) {
	reply, err := conn.Do(words...)
	if err == nil && reply.IsError() {
		err = errors.New(string(reply.Str))
	}
	return reply, err
}

func (d *testbed) ask(address string, words ...string) (resp.Value, error) {
	conn, err := d.connect(address, 5*time.Second)
	if err != nil {
		return resp.Value{}, err
	}
	defer conn.Close()
	return call(conn, words...)
}

func (d *testbed) must(address string, words ...string) resp.Value {
	reply, err := d.ask(address, words...)
	d.require(err == nil, "%s at %s: %v", words[0], address, err)
	return reply
}

func (d *testbed) says(address, text string, words ...string) bool {
	reply, err := d.ask(address, words...)
	return err == nil && strings.Contains(string(reply.Str), text)
}

// findMaster returns the address that the surviving host names for hashTag, or "".
func (d *testbed) findMaster() string {
	if d.Kind == sentinelKind {
		named := d.must(d.survivor+sentinelPort, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", masterName).Elems
		return net.JoinHostPort(string(named[0].Str), string(named[1].Str))
	}
	for _, served := range d.must(d.survivor+":6379", "CLUSTER", "SLOTS").Elems {
		if e := served.Elems; e[0].Int <= hashTagSlot && hashTagSlot <= e[1].Int {
			return client.Address(string(e[2].Elems[0].Str), int(e[2].Elems[1].Int))
		}
	}
	return ""
}

// listWriter appends to a list, as the best possible client would: it looks for the master after each error, and while it waits.
type listWriter struct {
	d            *testbed
	key, address string
	target       func() string
	conn         *client.Conn
}

func (d *testbed) listRoute(name string, target func() string) route {
	w := &listWriter{d: d, key: hashTag + name, target: target}
	return route{w.write, w.lost}
}

// connect connects to the target unless there is a connection.
func (w *listWriter) connect() error {
	if w.conn != nil {
		return nil
	}
	w.address = w.target()
	conn, err := w.d.connect(w.address, 3*clientWait)
	if err != nil {
		return err
	}
	conn.SetTimeout(pauseLimit)
	w.conn = conn
	return nil
}

func (w *listWriter) disconnect() {
	w.conn.Close()
	w.conn = nil
}

func (w *listWriter) write(n int) (err error) {
	if err := w.connect(); err != nil {
		return err
	}
	done := w.d.spawn(func() { _, err = call(w.conn, "RPUSH", w.key, strconv.Itoa(n)) })
	for !load.IsClosed(done) {
		select {
		case <-done:
		case <-time.After(clientWait):
			if w.target() != w.address {
				w.conn.Close()
			}
		}
	}
	if err != nil {
		w.disconnect()
	}
	return err
}

func (w *listWriter) lost(acknowledged []int) int {
	stored := map[string]bool{}
	for _, e := range w.d.must(w.d.findMaster(), "LRANGE", w.key, "0", "-1").Elems {
		stored[string(e.Str)] = true
	}
	return len(slices.DeleteFunc(acknowledged, func(n int) bool { return stored[strconv.Itoa(n)] }))
}

// deployEtcd starts three members with their default timeouts. The client writes through a follower.
func (d *testbed) deployEtcd() {
	var members []string
	for _, host := range trialHosts {
		members = append(members, host+"=http://"+host+":2380")
	}
	for _, host := range trialHosts {
		clientURL, peerURL := "http://"+host+":2379", "http://"+host+":2380"
		d.startService(host, "2379", d.Binary, "--name", host, "--data-dir", d.disk(host)+"/etcd", "--initial-cluster", strings.Join(members, ","),
			"--listen-client-urls", clientURL, "--advertise-client-urls", clientURL, "--listen-peer-urls", peerURL, "--initial-advertise-peer-urls", peerURL)
	}
	leader := -1
	d.poll(func() bool {
		leader = slices.IndexFunc(d.services, func(s *service) bool {
			return d.readUntil("http://"+s.address+"/metrics", "etcd_server_is_leader 1") == nil
		})
		return leader >= 0
	})
	d.master = d.services[leader]
	grpc, follower := newGRPCClient(), d.services[(leader+1)%len(d.services)]
	grpc.Timeout = 2 * clientWait // a proposal that was forwarded to a failed leader gets no answer
	d.routes = []route{{write: func(n int) error { return put(d.ctx, grpc, "http://"+follower.address, strconv.Itoa(n)) }}}
}
