package sim

import (
	"bytes"
	"fmt"
	"testing"

	"kvorum/base/lineage"
	"kvorum/rules/quorum"
	"kvorum/rules/repl"
)

// Restarts: a server ends, with or without notice, and starts again with the data that a file
// has: all of them, an older state or nothing, with or without the name of the replication
// history.

// saved is the content of a file.
type saved struct {
	log  []byte
	base int64
	id   string // replication ID, "" if the file has none
	end  int64
	// online has the replicas of a master that has ended without notice.
	online []string
	// record is what the server has recorded of its last run; nil: nothing.
	record *repl.LastRun
}

// save returns a file with the present data.
func (n *node) save() *saved {
	return &saved{log: bytes.Clone(n.log), base: n.base, id: n.m.Saved(), end: n.end()}
}

// first returns a file with the first bytes of the data only: an older one.
func (f *saved) first(bytes int) *saved {
	return &saved{log: f.log[:bytes], base: f.base, id: f.id, end: f.base + int64(bytes)}
}

// restart ends node n and starts another node in its place from a file, or without data if file
// is nil. With silent no other server is told, as when a machine loses its power.
func (w *world) restart(n *node, file *saved, silent bool) *node {
	w.trace = append(w.trace, fmt.Sprintf("%d: %d: restarts at %d, with a file: %v", w.now, n.id, n.end(), file != nil))
	link := n.m.Link()
	if w.sync != nil {
		configured := w.sync.hosts[n.id].replicaOf
		link.Host, link.Port = configured.Host, configured.Port
	}
	for _, c := range n.ordered() {
		if !silent {
			n.closePeer(c.id)
		}
	}
	if !silent {
		n.hangup()
	}
	n.dead, n.up = true, nil
	next := w.startNode(n.id, link.Host, link.Port, file)
	next.fulls = n.fulls
	return next
}

// startNode starts a server with the data of a file, or without data if file is nil. host is "" if the server is a master.
func (w *world) startNode(id int, host string, port int, file *saved) *node {
	n := w.newNode(id)
	if host != "" {
		n.changeMachine(func() { n.m.Follow(host, port) })
	}
	if w.sync != nil {
		n.startGroup(quorum.Address{Host: host, Port: port})
	}
	if file != nil {
		n.log = bytes.Clone(file.log)
		n.base = -int64(len(file.log)) // a new stream begins here
		if file.id != "" {
			n.base, n.from = file.base, file.end
			n.restore(file.id, file.end, lineage.Position{ID: file.id}, file.online)
		}
		if file.record != nil {
			n.changeMachine(func() { n.m.Recover(n.view(), *file.record) })
		}
	}
	if id == len(w.nodes) {
		w.nodes = append(w.nodes, n)
	}
	w.nodes[id] = n
	return n
}

// Servers restart at any time with any part of their data. R1 holds, and after the repair all
// servers have the same data.
func TestRestartsUnderFaults(t *testing.T) {
	first, last := seedRange(t, flagWorlds())
	for seed := first; seed <= last && !t.Failed(); seed++ {
		w := newWorld(t, seed, 2+int(seed%4))
		w.trace = append(w.trace, fmt.Sprint("seed ", seed))
		files := make([]*saved, len(w.nodes))
		for range 150 {
			at := w.rnd.Intn(len(w.nodes))
			switch w.rnd.Intn(12) {
			case 0: // an orderly end
				files[at] = w.nodes[at].save()
				w.restart(w.nodes[at], files[at], false)
			case 1: // a crash: the file has older data
				w.restart(w.nodes[at], files[at], w.rnd.Intn(2) == 0)
			case 2: // the AOF names no replication ID
				file := w.nodes[at].save()
				file.id = ""
				w.restart(w.nodes[at], file, w.rnd.Intn(2) == 0)
			case 3, 4:
				files[at] = w.nodes[at].save()
			case 5: // the disk is lost
				files[at] = nil
			default:
				w.disturb()
			}
			w.run(int64(w.rnd.Intn(700)))
		}
		w.heal()
	}
}

// In a chain each server restarts in order several times, also the master while it writes. A
// server whose file names the history continues it, and so do the replicas below.
func TestRestartNeedsNoFullSync(t *testing.T) {
	for _, known := range []bool{true, false} {
		w := newWorld(t, 7, 4)
		for i, n := range w.nodes[1:] {
			n.step(repl.ReplicaOf{Host: hostIP, Port: i, By: "test"})
		}
		w.run(20_000)
		for range 3 {
			for i := range w.nodes {
				w.write(w.nodes[0])
				w.run(3000) // every server has all writes
				n := w.nodes[i]
				n.step(repl.Ending{On: true})
				w.run(200)
				file := n.save()
				if !known {
					file.id = ""
				}
				w.restart(n, file, false)
				w.write(w.nodes[0]) // so that the replicas are behind the restarted server
				w.run(500)
				w.write(w.nodes[0])
				w.run(30_000)
			}
		}
		for i, n := range w.nodes {
			// Without the replication ID, each restart costs the server and all replicas below it a full
			// synchronization.
			want := 0
			if i > 0 {
				want = 1
				if !known {
					want += 3 * (i + 1)
				}
			}
			if n.fulls != want {
				w.fail("history known: %v: node %d was given everything %d times, not %d", known, i, n.fulls, want)
			}
			if !bytes.Equal(n.log, w.nodes[0].log) && !bytes.HasPrefix(w.nodes[0].log, n.log) {
				w.fail("node %d differs", i)
			}
		}
	}
}
