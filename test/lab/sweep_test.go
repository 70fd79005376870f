//go:build portable

package lab

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// The sweep: each deployment, under each fault, at each place, for each duration. All kinds of clients write meanwhile
// (clients_test.go), and checks verify the result (checks_test.go, load_test.go). To extend it, add a line to one of the tables.

// deployment has the arguments of kvorum init, and the times that the manual states for the result.
type deployment struct {
	name, args string
	timeout    time.Duration // the failure timeout
	pauses     pauses
}

// pauses are the longest pauses of writes, by what happens to a master. They include the clients' own delays.
type pauses [causes]time.Duration

type cause int

const (
	harmless cause = iota // also whatever hits no master
	planned
	crashed
	silent
	busy
	diskFailed
	causes
)

const ms = time.Millisecond

var deployments = []deployment{
	{"sentinel", "sentinel --async", 5000 * ms, pauses{500 * ms, 500 * ms, 7000 * ms, 7500 * ms, 7500 * ms, 4500 * ms}},
	{"sentinel-sync", "sentinel --sync", 2000 * ms, pauses{500 * ms, 500 * ms, 1200 * ms, 3500 * ms, 7500 * ms, 4500 * ms}},
	{"witness", "sentinel --witness --async", 5000 * ms, pauses{500 * ms, 500 * ms, 7000 * ms, 7500 * ms, 7500 * ms, 4500 * ms}},
	{"witness-sync", "sentinel --witness --sync", 2000 * ms, pauses{500 * ms, 500 * ms, 1500 * ms, 3500 * ms, 7500 * ms, 4500 * ms}},
	{"cluster", "cluster --async", 5000 * ms, pauses{500 * ms, 500 * ms, 7000 * ms, 8500 * ms, 8500 * ms, 4500 * ms}},
	{"cluster-sync", "cluster --sync", 2000 * ms, pauses{500 * ms, 500 * ms, 1200 * ms, 3500 * ms, 3500 * ms, 4500 * ms}},

	// These are under load (load_test.go). No cluster is: its bus alone would fill much of their narrow links.
	{"loaded-sentinel", "sentinel --sync", 2000 * ms, pauses{500 * ms, 500 * ms, 1200 * ms, 3500 * ms, 7500 * ms, 4500 * ms}},
	{"loaded-witness", "sentinel --witness --sync", 2000 * ms, pauses{500 * ms, 500 * ms, 1500 * ms, 3500 * ms, 7500 * ms, 4500 * ms}},
}

// fault is a line of the sweep.
type fault struct {
	name   string
	cause  func(*trial) // makes the fault last for trial.duration, and ends it
	places place
	pause  cause
	traits trait
}

var faults = []fault{
	{"crash and restart", crashAndRestart, anywhere, crashed, kills | instant},
	{"crash", crash, anywhere, crashed, kills | underLoad},
	{"crash loop", crashLoop, anywhere, crashed, kills | repeats},
	{"slow load", slowLoad, servers, crashed, kills},
	{"crash in each load", crashInEachLoad, servers, crashed, kills | repeats},
	{"reboot", reboot, anyHost, planned, wholeHost | mutes | underLoad},
	{"planned failover", failOverAndBack, atMaster, planned, instant | underLoad},
	{"slow planned failover", failOverSlowly, atMaster, planned, instant | underLoad},
	{"paused process", pause, anywhere, busy, freezes | mutes | underLoad},
	{"paused with a full accept queue", pauseInACrowd, atMaster, busy, freezes | mutes},
	{"slow command", slowCommand, servers, busy, freezes | mutes},
	{"silent host", silence, anyHost, silent, wholeHost | cutsOff | mutes | losesHost},
	{"silent host until the failover", silenceUntilFailover, atMaster, silent, wholeHost | cutsOff | mutes | instant | losesHost},
	{"flapping host", flap, anyHost, silent, wholeHost | cutsOff | mutes | repeats | flaps | underLoad},
	{"one cut link", cutOneLink, anyHost, harmless, cutsOff | needsNoFailover},
	{"all links cut", cutAllLinks, atMaster, silent, allHosts | cutsOff | needsNoFailover},
	{"stalled disk", stallDisks, anyHost, diskFailed, wholeHost},
	{"all disks stalled", stallDisks, atMaster, diskFailed, allHosts | needsNoFailover},
	{"full disk", fillDisk, anyHost, diskFailed, wholeHost | fills},
	{"all disks full", fillAllDisks, atMaster, diskFailed, allHosts | fills | needsNoFailover},
	{"maxclients", useUpMaxClients, anywhere, harmless, crowds | needsNoFailover},
	{"maxclients and a reconnect", lockOutReplicas, atMaster, crashed, crowds | needsNoFailover},
	{"slow DNS", delayDNS, anyHost, harmless, needsNoFailover},
}

// duration is how long a fault lasts.
type duration struct {
	name      string
	essential bool // the rows that cost most, those under load and those that flap, have no others
	of        func(timeout time.Duration) time.Duration
}

var durations = []duration{
	{"half", false, func(timeout time.Duration) time.Duration { return timeout / 2 }},
	{"just under", true, func(timeout time.Duration) time.Duration { return timeout * 9 / 10 }},
	{"just over", false, func(timeout time.Duration) time.Duration { return timeout * 5 / 4 }},
	{"triple", true, func(timeout time.Duration) time.Duration { return timeout * 3 }},
	{"for good", false, func(time.Duration) time.Duration { return 70 * time.Second }}, // beyond every limit, and beyond repl-timeout
}

// sample has the rows that always run.
var sample = []string{
	"sentinel/stalled disk/master/just under",
	"sentinel/all links cut/master/triple",
	"sentinel-sync/silent host/master/triple",
	"witness/slow command/master/triple",
	"witness-sync/crash/master/triple",
	"sentinel-sync/full disk/master/triple",
	"cluster/reboot/master/half",
	"cluster-sync/crash and restart/master/once",
	"witness-sync/slow planned failover/master/once",
	"loaded-witness/flapping host/master/triple",
}

// longSample has the further rows that run with any -percent, as in CI.
var longSample = []string{
	"sentinel/crash in each load/master/triple",
	"sentinel/maxclients and a reconnect/master/triple",
	"sentinel-sync/slow load/master/triple",
	"sentinel-sync/paused with a full accept queue/master/just over",
	"sentinel-sync/all disks full/master/triple",
	"witness-sync/reboot/replica/half",
	"cluster/crash loop/master/triple",
	"cluster/full disk/master/just under",
	"cluster/stalled disk/master/just under",
	"cluster-sync/slow load/master/triple",
	"cluster-sync/all links cut/master/just over",
	"loaded-witness/crash/replica/triple",
}

// place is where a fault strikes. Every host has a Sentinel, so a fault of a whole host needs no row for that.
type place uint8

const (
	atMaster place = 1 << iota
	atReplica
	atSentinel
	atWitness // its server, or with --async its Sentinel

	servers  = atMaster | atReplica
	anyHost  = servers | atWitness
	anywhere = anyHost | atSentinel
)

var placeNames = map[place]string{atMaster: "master", atReplica: "replica", atSentinel: "sentinel", atWitness: "witness"}

// trait is what the checks must know about a fault.
type trait uint16

const (
	wholeHost       trait = 1 << iota // it hits all services of the victim's host
	allHosts                          // it hits everything, so writes may pause until it ends
	kills                             // processes die
	cutsOff                           // packets are lost
	freezes                           // a process is unresponsive
	fills                             // a disk is full
	mutes                             // the connections of clients to the victim are silent
	crowds                            // the victim has no place for new clients
	repeats                           // the host keeps failing
	needsNoFailover                   // however long it lasts
	instant                           // it has no duration
	flaps                             // short outages precede it
	losesHost                         // with synchronous replication, writes resume as soon as after a crash
	underLoad                         // the deployments under load have it, too
)

func (f fault) is(traits trait) bool { return f.traits&traits != 0 }

type row struct {
	name       string
	deployment deployment
	fault      fault
	place      place
	duration   time.Duration
}

func (d deployment) isCluster() bool     { return strings.HasPrefix(d.args, "cluster") }
func (d deployment) hasWitness() bool    { return strings.Contains(d.args, "--witness") }
func (d deployment) isLoaded() bool      { return strings.HasPrefix(d.name, "loaded") }
func (d deployment) isSynchronous() bool { return !strings.Contains(d.args, "--async") }

func (d deployment) rows(f fault) (rows []row) {
	if d.isLoaded() && !f.is(underLoad) {
		return nil
	}
	for _, at := range []place{atMaster, atReplica, atSentinel, atWitness} {
		name := d.name + "/" + f.name + "/" + placeNames[at] + "/"
		switch {
		case f.places&at == 0, at == atSentinel && d.isCluster(), at == atWitness && !d.hasWitness():
		case at == atWitness && !d.isSynchronous() && f.places&atSentinel != 0: // the same as that row
		case d.isLoaded() && at&servers == 0: // the load does not reach the others
		case f.is(instant):
			rows = append(rows, row{name + "once", d, f, at, 0})
		default:
			for _, lasts := range durations {
				if lasts.essential || !d.isLoaded() && !f.is(flaps) {
					rows = append(rows, row{name + lasts.name, d, f, at, lasts.of(d.timeout)})
				}
			}
		}
	}
	return rows
}

func TestSweep(t *testing.T) {
	var rows []row
	for _, d := range deployments {
		for _, f := range faults {
			rows = append(rows, d.rows(f)...)
		}
	}
	always := sample
	if *percent > 0 {
		always = slices.Concat(sample, longSample)
	}
	if found := filter(rows, func(r row) bool { return slices.Contains(always, r.name) }); len(found) != len(always) {
		t.Error("a sample names a row that does not exist")
	}
	for _, r := range rows {
		if slices.Contains(always, r.name) || isChosen(r.name) {
			t.Run(r.name, func(t *testing.T) { Run(t, r.try) })
		}
	}
}
