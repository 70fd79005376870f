//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"kvorum/bench/proc"
	"kvorum/client"
	"kvorum/internal/samples"
	"kvorum/resp"
)

// Failovers of an aged deployment: one with much data, TLS, and a full backlog on a real disk.
//
// Filling it takes most of the time, and a restart empties a server's backlog. So a trial fills one shard once, and then each of its
// three servers becomes the master and suffers one fault: two crash, and the host of the last one is shut down.

const (
	agedBytes   = 2 << 30 // of the data, and of the backlog on disk that kvorum init configures
	agedSeconds = 150     // usual duration of a trial
	fillKeys    = 500     // in one MSET
	fillBatch   = 48      // MSETs in one pipeline
)

// agedRoutes names the routes of an aged deployment, in their order.
var agedRoutes = []string{"pause", "pause on the proxy port", "pause of a client like Lettuce"}

// agedOutcome is the result of a trial with an aged deployment.
type agedOutcome struct {
	Crashes []crashOutcome
	Reboot  outcome
}

type crashOutcome struct {
	outcome
	OpenSec  float64 // from the signal until the port refuses connections
	Resident int64   // bytes of the killed server's memory
}

// agedFailovers returns the section for a kind of deployment.
func agedFailovers(kind string) func(*run) {
	return func(r *run) {
		r.require(os.Geteuid() == 0, "the namespaces need root")
		t := trial{Program: r.kvorum("kvorum"), Kind: kind, Sync: true, AgedBytes: r.size(agedBytes)}
		var crashes, reboots series
		for range max(r.rounds, 1) {
			var o agedOutcome
			r.scope(func() { r.check(r.isolate(t, &o)) })
			for _, c := range o.Crashes {
				perGB := c.OpenSec / (float64(c.Resident) / (1 << 30))
				crashes = append(crashes, append(c.metrics(), cost("until the port closes", c.OpenSec, "s"), cost("the same per GB of RSS", perGB, "s")))
			}
			reboots = append(reboots, o.Reboot.metrics())
		}
		sides := []*side{{Program: t.Program, role: subject}}
		r.record(kind+", `kill -9`, restarted", sides, []series{crashes})
		r.record(kind+", SIGTERM, reboot", sides, []series{reboots})
	}
}

func (o outcome) metrics() (all metrics) {
	for i, seconds := range o.Pauses {
		all = append(all, cost(agedRoutes[i], seconds, "s"))
	}
	return append(all, cost("lost", float64(o.Lost), "writes"))
}

func (t trial) isAged() bool { return t.AgedBytes > 0 }

// agedDirectives returns what the servers get besides the files of kvorum init. All hosts share one disk here, so rewrites would
// multiply the time of the trial. And the trial, not the cluster, decides where the master is. The backlogs have the sizes of
// kvorum init, unless -quick reduces them.
func (t trial) agedDirectives() string {
	return fmt.Sprintf("repl-backlog-size %d\nrepl-backlog-disk-size %d\nauto-aof-rewrite-percentage 0\ncluster-spread-delay 0\n", t.AgedBytes/32, t.AgedBytes)
}

func (d *testbed) sufferAged() (o agedOutcome) {
	var disk unix.Statfs_t
	d.check(unix.Statfs(d.Dir, &disk))
	d.require(disk.Type != unix.TMPFS_MAGIC, "%s is in memory: set TMPDIR to a directory on a disk", d.Dir)
	d.step("deploying", d.deployFromInit)
	d.step("filling", d.fill)

	unharmed := slices.DeleteFunc(slices.Clone(d.services), func(s *service) bool { return s.words[1] != "server" || !d.hasFullBacklog(s) })
	d.require(len(unharmed) == len(trialHosts), "%d servers have a full backlog", len(unharmed))
	for len(unharmed) > 0 {
		d.step("preparing a master", func() { d.chooseMaster(unharmed) })
		unharmed = slices.DeleteFunc(unharmed, func(s *service) bool { return s == d.master })
		name := strconv.Itoa(len(unharmed))
		d.routes = []route{d.listRoute("direct"+name, d.findMaster), d.listRoute("proxied"+name, d.proxyAddress), d.stickyRoute("sticky" + name)}
		if len(unharmed) == 0 {
			o.Reboot = d.observe(func() { d.signalHost(syscall.SIGTERM) })
			break
		}
		var c crashOutcome
		seen := d.observe(func() { c.OpenSec, c.Resident = d.crashMaster() })
		c.outcome = seen
		o.Crashes = append(o.Crashes, c)
	}
	return o
}

// step shows how long a part of the trial has taken.
func (d *testbed) step(name string, work func()) {
	fmt.Fprintf(os.Stderr, "%s took %.0f s\n", name, timed(work))
}

// fill stores HTML pages of about 1 KB in the shard of hashTag. The same writes fill the AOF and the backlog of its servers.
func (d *testbed) fill() {
	words := []string{"MSET"}
	for i := range fillKeys {
		words = append(words, "", samples.Page(1, 0, i))
	}
	var batch []byte
	synced := d.spawn(unix.Sync)
	for sent, key := 0, 0; sent < d.AgedBytes; sent += len(batch) {
		batch = batch[:0]
		for range fillBatch {
			for i := 1; i < len(words); i, key = i+2, key+1 {
				words[i] = hashTag + "page:" + strconv.Itoa(key)
			}
			batch = resp.AppendCommandStrings(batch, words...)
		}
		d.poll(func() bool { return d.store(batch) == nil }) // the load may cause a failover

		// The disk may be only one batch behind: a server drops a backlog that its disk cannot keep up with.
		d.join(synced)
		synced = d.spawn(unix.Sync)
	}
	d.join(synced)
}

// store sends fillBatch writes to the master, and waits until both replicas have them.
func (d *testbed) store(batch []byte) error {
	conn, err := d.connect(d.findMaster(), pauseLimit)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.Send(resp.AppendCommandStrings(batch, "WAIT", "2", "0")); err != nil {
		return err
	}
	for range fillBatch + 1 {
		reply, err := conn.Read()
		if err != nil {
			return err
		}
		if reply.IsError() {
			return errors.New(string(reply.Str))
		}
	}
	return nil
}

var backlogLength = regexp.MustCompile(`repl_backlog_histlen:(\d+)`)

func (d *testbed) hasFullBacklog(s *service) bool {
	length, err := strconv.Atoi(string(backlogLength.FindSubmatch(d.must(s.address, "INFO", "replication").Str)[1]))
	d.check(err)
	return length >= d.AgedBytes/10*9
}

// chooseMaster waits until the deployment is whole, and makes one of the candidates its master unless one is already.
func (d *testbed) chooseMaster(candidates []*service) {
	for {
		d.poll(d.isReady)
		address := d.findMaster()
		if i := slices.IndexFunc(candidates, func(s *service) bool { return s.address == address }); i >= 0 {
			d.master = candidates[i]
			break
		}
		// A failover that is refused, or promotes another server, is repeated.
		if d.Kind == clusterKind {
			_, _ = d.ask(candidates[0].address, "CLUSTER", "FAILOVER")
		} else {
			_, _ = d.ask(d.survivor+sentinelPort, "SENTINEL", "FAILOVER", masterName)
		}
		d.pause(watchTime)
	}
	d.survivor = trialHosts[(slices.Index(trialHosts, d.master.host)+1)%len(trialHosts)]
	d.require(d.hasFullBacklog(d.master), "%s has lost its backlog", d.master.address)
	unix.Sync()
	d.pause(restTime)
}

// restTime lets Sentinels and nodes learn the result of the last failover before the next fault.
const restTime = 5 * time.Second

// crashMaster kills the master, and starts it again as its unit does. It returns for how long the port has stayed open.
func (d *testbed) crashMaster() (openSec float64, resident int64) {
	resident, err := proc.ResidentFast(d.master.Pid())
	d.check(err)
	openSec = timed(func() {
		d.check(d.master.Signal(syscall.SIGKILL))
		for !d.refuses(d.master.address) {
			d.pause(2 * time.Millisecond)
		}
	})
	<-d.master.Done()
	d.startMasterAgain("--replica-priority", "200") // Sentinels then prefer the servers that still have their backlog
	return openSec, resident
}

func (d *testbed) refuses(address string) bool {
	conn, err := client.Dialer{Timeout: clientWait}.Connect(d.ctx, address)
	if err == nil {
		conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// stickyRoute is a client like Lettuce. It looks for the master only when its connection has ended, or after MOVED. Other errors,
// such as LOADING and READONLY, leave it where it is.
func (d *testbed) stickyRoute(name string) route {
	w := &listWriter{d: d, key: hashTag + name, target: d.findMaster}
	return route{lost: w.lost, write: func(n int) error {
		if err := w.connect(); err != nil {
			return err
		}
		_, err := w.conn.Call("RPUSH", w.key, strconv.Itoa(n))
		if err != nil && (!client.IsReply(err) || strings.HasPrefix(err.Error(), "MOVED")) {
			w.disconnect()
		}
		return err
	}}
}
