//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	restartDelay = 100 * time.Millisecond // of kvorum@.service
	slowKeys     = 6000                   // load in a minute with key-load-delay
)

// fault is something that happens to the master.
type fault struct {
	title                      string
	cause                      func(*testbed)
	headline, slowLoad, ofDisk bool
}

var faults = []fault{
	{title: "SIGTERM, reboot", cause: func(d *testbed) { d.signalHost(syscall.SIGTERM) }},
	{title: "`kill -9`, stays down", cause: func(d *testbed) { d.check(d.master.Kill()) }, headline: true},
	{title: "`kill -9`, restarted", cause: func(d *testbed) { d.restartMaster() }},
	{title: "restarted, loads for a minute", cause: (*testbed).restartSlowly, slowLoad: true},
	{title: "silent host", cause: (*testbed).silenceHost},
	{title: "hung disk", cause: (*testbed).hangDisk, ofDisk: true},
	{title: "full disk", cause: (*testbed).fillDisk, ofDisk: true},
	{title: "read-only disk", cause: func(d *testbed) { d.shell("mount -o remount,abort %q", d.disk(d.master.host)) }, ofDisk: true},
}

func (d *testbed) signalHost(sig syscall.Signal) {
	for _, s := range d.services {
		if s.host == d.master.host {
			d.check(s.Signal(sig))
		}
	}
}

func (d *testbed) silenceHost() {
	d.shell("nft 'table ip bench { chain in { type filter hook input priority 0; ip saddr %s drop; ip daddr %[1]s drop; }; }'", d.master.host)
	d.signalHost(syscall.SIGSTOP) // etcd connects from another address
}

func (d *testbed) restartMaster(flags ...string) {
	d.check(d.master.Kill())
	d.startMasterAgain(flags...)
}

func (d *testbed) startMasterAgain(flags ...string) {
	d.pause(restartDelay)
	d.master.Process = d.daemon(d.command(d.master.words[0], slices.Concat(d.master.words[1:], flags)...))
}

// storeSlowKeys puts keys into the base file of the master's AOF.
func (d *testbed) storeSlowKeys() {
	d.must(d.master.address, "EVAL", "for i = 1, ARGV[1] do redis.call('SET', KEYS[1] .. i, ARGV[2]) end", "1", hashTag, strconv.Itoa(slowKeys), usualValue)
	d.must(d.master.address, "BGREWRITEAOF")
	d.poll(d.isReady)
}

func (d *testbed) restartSlowly() {
	flags := []string{"--key-load-delay", fmt.Sprint(time.Minute.Microseconds() / slowKeys)}
	if d.IsRedis() { // answers meanwhile, as it does with data that are really large
		flags = append(flags, "--loading-process-events-interval-bytes", "1024")
	}
	d.restartMaster(flags...)
}

// mountDisks gives each host an ext4 file system.
func (d *testbed) mountDisks() {
	size := "24M"
	if d.Kind == etcdKind {
		size = "200M" // it preallocates two WAL files
	}
	for _, host := range trialHosts {
		d.shell("d=%q; mkdir $d; truncate -s %s $d.image; mkfs.ext4 -q $d.image; mount -o loop $d.image $d", d.disk(host), size)
	}
}

// hangDisk freezes the file system. It is thawed by its descriptor: a run that is given up removes the path first.
func (d *testbed) hangDisk() {
	const freeze, thaw = 0xc0045877, 0xc0045878 // FIFREEZE and FITHAW
	disk, err := os.Open(d.disk(d.master.host))
	d.check(err)
	err = unix.IoctlSetInt(int(disk.Fd()), freeze, 0)
	d.cleanup(func() { warn(errors.Join(unix.IoctlSetInt(int(disk.Fd()), thaw, 0), disk.Close())) })
	d.check(err)
}

func (d *testbed) fillDisk() {
	d.shell("cd %q; for pass in 1 2; do cat /dev/zero >>filler || sync -f .; done", d.disk(d.master.host))
	if d.Kind != etcdKind { // uses up what the file system keeps in reserve
		_, _ = d.ask(d.master.address, "SET", hashTag, strings.Repeat("x", 2<<20)) // may be refused already
	}
}
