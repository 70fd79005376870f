package host

// How the services of a host use its cores, its memory and its disk. kvorum init contacts no host, so it knows none of their sizes.

import (
	"fmt"
	"io"
	"slices"
)

const (
	sharedHost  laterDefault = "shared-host"
	diskBacklog laterDefault = "disk-backlog"
	aofOnly     laterDefault = "aof-only"
)

func (r renderer) serverResources(t *text) {
	if r.hasDefault(sharedHost) && r.host.Nodes > 1 {
		t.line("\n# The nodes of this host share its cores and memory.\nservers-per-host %d", r.host.Nodes)
	}
	if r.hasDefault(diskBacklog) {
		t.line("\n# A replica resyncs partially after more than five minutes at 5 MB/s. A disk that is short of space keeps less.")
		t.line("repl-backlog-disk-size 2gb")
	}
	if r.hasDefault(aofOnly) {
		t.line("\n# A start loads the AOF, so there are no snapshots, not even before an exit.\nsave \"\"")
	}
}

func (r renderer) sentinelResources(t *text) {
	if r.hasDefault(sharedHost) {
		t.line("\n# The cores are for the data server and the proxy.\nio-threads 1")
	}
}

// noteMemory says what follows from a missing --maxmemory. An explicit 0 is a decision.
func (d *deployment) noteMemory(out io.Writer) {
	if d.MaxMemory != "" {
		return
	}
	const dataPercent = 75 // the rest is for buffers, the other services and the system
	nodes := slices.MaxFunc(d.Hosts, func(a, b member) int { return a.Nodes - b.Nodes }).Nodes
	fmt.Fprintln(out, "Without --maxmemory, the data grow until the kernel kills a server, and its replicas are just as full.")
	fmt.Fprintf(out, "A limit rejects writes instead. It applies to each data server (%d per host): choose at most %.3g%% of a host's memory.\n",
		nodes, dataPercent/float64(nodes))
}
