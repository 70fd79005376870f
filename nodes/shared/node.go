// Package shared keeps a server's shared users, settings and libraries: it stores them, puts them in force, and exchanges them with
// its peers as package rules/shared decides.
//
//	SHARED MERGE ─┐                    ┌─► the files                   file.go, dropped.go
//	              ├─► rules.Machine ───┼─► users, settings, functions  apply.go
//	a peer's set ─┘                    └─► calls to peers              exchange.go, links.go
//
// Callers: New, Open, Serving, Loaded and Run are called in this order by the goroutine that starts the server. command.SharedHost says
// when to call the methods that implement it.
//
// N1: a node without entries has no file, makes no connection and has no timer. N2: Node.mu is taken before the lock of the
// configuration and before the gate, never on an event loop, and is not held while a peer is waited for. N3: no log line has the
// value of an entry.
//
// The package must not use the cluster bus, which has no authentication.
package shared

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/clock"
	"kvorum/base/logx"
	"kvorum/command"
	"kvorum/config"
	"kvorum/engine"
	replnode "kvorum/nodes/repl"
	"kvorum/process"
	rules "kvorum/rules/shared"
)

const (
	tickPeriod = 250 * time.Millisecond
	slowTicks  = 4 // ticks between two checks for drift, and between two attempts at a failed save
	idDigits   = 16
	loggedMax  = 8 // entries that one log line names
)

// Options connect a Node with its server.
type Options struct {
	Engine   *engine.Engine
	Host     *command.Host // Clients, Libraries and Cluster are used
	Repl     *replnode.Node
	Config   *config.Config
	ConfigMu *sync.RWMutex
	Clock    *clock.Clock
	Log      *logx.Logger
	Guard    func(run func()) // runs a goroutine of the server
}

// Stats are the fields of INFO.
type Stats struct {
	Digest  string // "" if the node has no entries
	Entries int    // without tombstones
	Drift   int    // entries that are not in force, as of a second ago at most
	Unsaved bool
}

// published is what is read without the lock.
type published struct {
	set     rules.Set
	summary rules.Summary
	peers   []rules.Member
	stats   Stats
}

// Node is the shared entries of a data server.
type Node struct {
	o           Options
	published   atomic.Pointer[published]
	wake        chan struct{}
	resetWanted atomic.Bool

	mu       sync.Mutex // guards the rest
	machine  *rules.Machine
	newSetID string // ID of the set if this node prepares the first entry; concurrent first changes get the same one
	file     file
	dropped  dropped
	applier  applier
	links    linker
	drift    int
	logged   map[string]string // by address, the last failure of an exchange that was logged
}

// New returns a node without entries.
func New(o Options) *Node {
	n := &Node{o: o, wake: make(chan struct{}, 1)}
	n.file, n.applier, n.links = file{o: &n.o}, applier{o: &n.o}, linker{o: &n.o}
	n.dropped.file = &n.file
	n.begin(rules.State{})
	return n
}

// begin makes the node one that starts with a state.
func (n *Node) begin(state rules.State) {
	if state.Node == "" {
		state.Node = newID()
	}
	n.machine, n.newSetID = rules.New(state, n.nowMs()), newID()
	n.drift, n.logged = 0, map[string]string{}
	n.applier.forget()
	maps.Copy(n.applier.held, state.Held)
	n.publish()
}

func newID() string { return process.NewID()[:idDigits] }

// relink tells the machine who the peers are now. mu is held.
func (n *Node) relink() {
	_, replID := n.links.standing()
	n.machine.SetLinks(n.nowMs(), n.links.list(n.applier.serving), replID)
}

func (n *Node) nowMs() int64 { return n.o.Clock.MonoNs() / clock.NsPerMs }

// Open reads the file and puts its users and settings in force, over those of the configuration. If there are entries, it then asks
// the peers for newer ones, for startWaitMax at most; prepare is called before, and makes connections possible. The server must not
// listen yet, so that nodes which start together refuse each other's connections instead of waiting for each other.
func (n *Node) Open(stop <-chan struct{}, prepare func() error) error {
	n.dropped.read()
	state, err := n.file.read()
	if err != nil || state.Set.Empty() {
		return err
	}
	n.mu.Lock()
	n.begin(state)
	n.o.Log.Noticef("Loaded %d shared entries from %s", state.Set.Live(), n.file.path)
	n.applier.starting = true
	n.applier.apply(state.Set.Entries)
	n.applier.starting = false
	n.relink()
	peers := n.machine.Peers()
	n.mu.Unlock()
	if err := prepare(); err != nil {
		return err
	}
	n.catchUp(stop, peers)
	return nil
}

// Serving is called immediately before the event loops start. withLibraries says that the libraries are to be loaded now.
func (n *Node) Serving(withLibraries bool) {
	if withLibraries {
		n.Loaded()
	}
	n.lock()
	defer n.mu.Unlock()
	n.applier.serving = true
}

// Loaded is called when the data are loaded and may change. A master loads the shared libraries that it lacks.
func (n *Node) Loaded() {
	n.lock()
	defer n.mu.Unlock()
	n.applier.loaded = true
	n.checkWithSize()
	n.applier.loadLibraries(n.machine.Set(), true)
}

// releaseFile ends the lock on the file, for a server whose process goes on.
func (n *Node) releaseFile() {
	n.mu.Lock()
	defer n.mu.Unlock()
	unlock(n.file.locked)
	n.file.locked = nil
}

// Run exchanges entries with the peers until stop is closed.
func (n *Node) Run(stop <-chan struct{}) {
	ctx, cancel := context.WithCancel(context.Background())
	var calls sync.WaitGroup
	defer n.releaseFile()
	defer calls.Wait()
	defer cancel()
	for ticks := 0; ; ticks++ {
		machine, ready := n.tick(ticks%slowTicks == 0)
		for _, call := range ready {
			calls.Go(func() { n.o.Guard(func() { n.call(ctx, machine, call) }) })
		}
		var next <-chan time.Time
		if !n.Set().Empty() {
			next = time.After(tickPeriod)
		}
		select {
		case <-stop:
			return
		case <-n.wake:
		case <-next:
		}
	}
}

// tick does the periodic work, and returns the calls that are due.
func (n *Node) tick(slow bool) (*rules.Machine, []rules.Call) {
	n.lock()
	defer n.mu.Unlock()
	set := n.machine.Set()
	if set.Empty() {
		return nil, nil
	}
	n.relink()
	if left := n.machine.Left(); left != nil {
		n.detach(left)
	}
	n.applier.loadLibraries(set, slow)
	if slow || n.file.err == nil {
		n.file.save(n.machine, n.applier.held)
	}
	if slow {
		n.drift = len(n.findDrift())
	}
	n.publish()
	return n.machine, n.machine.BeginCalls(n.nowMs())
}

// lock takes mu, and carries out ResetSoon.
func (n *Node) lock() {
	n.mu.Lock()
	if n.resetWanted.Swap(false) {
		if err := n.reset(); err != nil {
			n.o.Log.Warningf("%s. Run SHARED RESET before this node joins another cluster.", err)
		}
	}
}

func (n *Node) signal() {
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

func (n *Node) publish() {
	set, summary := n.machine.Set(), n.machine.Summary()
	n.published.Store(&published{set, summary, n.machine.State().Peers, Stats{Digest: summary.Digest, Entries: set.Live(), Drift: n.drift, Unsaved: n.file.err != nil}})
}

// Stats returns the fields of INFO. Anywhere.
func (n *Node) Stats() Stats { return n.published.Load().stats }

// Summary implements command.SharedHost.
func (n *Node) Summary(asker string) rules.Summary {
	now := n.published.Load()
	s := now.summary
	s.Role, s.ReplID = n.links.standing()
	for _, p := range now.peers {
		if asker != "" && p.Node == asker {
			s.Remembers, s.Twin = true, s.Remembers
		}
	}
	return s
}

// Set implements command.SharedHost.
func (n *Node) Set() rules.Set { return n.published.Load().set }

// Prepare implements command.SharedHost.
func (n *Node) Prepare(entries []rules.Entry, words []string, caller string) (rules.Set, error) {
	n.lock()
	defer n.mu.Unlock()
	if n.links.isUnjoined() { // it would give them to the cluster that it joins
		return rules.Set{}, errors.New("This node is not part of a cluster yet: add it first")
	}
	set, seen := n.machine.Set(), map[rules.Key]bool{}
	for i := range entries {
		e := &entries[i]
		if err := n.applier.complete(set, e, words); err != nil {
			return rules.Set{}, err
		}
		if err := n.checkLockout(*e, caller); err != nil {
			return rules.Set{}, err
		}
		if seen[e.Key] {
			return rules.Set{}, fmt.Errorf("The setting '%s' is given twice", e.Name)
		}
		seen[e.Key] = true
	}
	change := set.Stamp(entries, n.newSetID, n.machine.Summary().Node, max(n.o.Clock.NowMs(), 0))
	after, _ := set.Merge(change) // the change has the ID of the set
	if size := len(after.Text()); !entries[0].Deleted && size > rules.TextBytesMax && size > len(set.Text()) {
		return rules.Set{}, fmt.Errorf("The shared entries would exceed their limit of %d MiB", rules.TextBytesMax>>20)
	}
	return change, nil
}

// errStranger keeps a cluster from giving its entries back to a node that has been reset, and that it has not forgotten yet.
var errStranger = errors.New("The sender is not a node of this server's cluster")

// Merge implements command.SharedHost.
func (n *Node) Merge(set rules.Set, from string, follow bool) error {
	n.lock()
	defer n.mu.Unlock()
	if from != "" && !n.links.knows(from) {
		return errStranger
	}
	way := rules.Extend
	if role, _ := n.links.standing(); follow && role == rules.IsReplica {
		way = rules.Follow
	}
	if err := n.take(set, way, false); err != nil {
		return errors.New("This node has the shared entries of another deployment: SHARED RESET makes it forget them")
	}
	if n.file.err != nil {
		return fmt.Errorf("The shared entries are in force, but not saved: %w", n.file.err)
	}
	return nil
}

// take stores newer entries and puts them in force. doubtful is as in holdBack. mu is held. Error: rules.ErrOtherDeployment.
func (n *Node) take(set rules.Set, way rules.Way, doubtful bool) error {
	before, digest := n.machine.Set(), n.machine.Summary().Digest
	if before.Empty() && !set.Empty() {
		n.links.expire()
		n.relink()
	}
	changed, dropped, err := n.machine.Take(set, way)
	if n.machine.Summary().Digest == digest {
		return err
	}
	n.dropped.settle(changed)
	if lost := before.LostIn(n.machine.Set()); lost != nil {
		n.o.Log.Warningf("Dropping the shared entries that were changed while this server was apart from its master: %s. "+
			"What the master has no entry for stays in force until the next restart.", describe(lost))
		n.dropped.add(before, lost)
	}
	n.applier.holdBack(changed, doubtful, before.Empty())
	n.file.save(n.machine, n.applier.held)
	if changed != nil {
		n.o.Log.Noticef("Shared entries changed: %s", describe(changed))
	}
	n.applier.release(dropped)
	n.applier.apply(changed)
	n.applier.loadLibraries(n.machine.Set(), true)
	n.links.expire() // a replica's user may have got or lost the permission
	n.drift = len(n.findDrift())
	n.publish()
	n.signal()
	return nil
}

// findDrift returns the entries that are not in force, the dropped ones included. mu is held.
func (n *Node) findDrift() []command.SharedDrift {
	return append(n.applier.drift(n.machine.Set()), n.dropped.drift()...)
}

func describe(entries []rules.Entry) string {
	var names []string
	for _, e := range entries[:min(len(entries), loggedMax)] {
		name := fmt.Sprintf("%s %q", e.Kind, e.Name)
		if e.Deleted {
			name += " (deleted)"
		}
		names = append(names, name)
	}
	if more := len(entries) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}

// Status implements command.SharedHost.
func (n *Node) Status(probe bool) command.SharedStatus {
	if probe {
		n.probeFormer()
	}
	n.lock()
	defer n.mu.Unlock()
	set := n.machine.Set()
	if !set.Empty() {
		n.relink()
	}
	s := command.SharedStatus{Summary: n.machine.Summary(), Entries: set.Live(), File: n.file.wanted(), Drift: n.findDrift(), Peers: n.machine.Peers()}
	if n.file.err != nil {
		s.Unsaved = n.file.err.Error()
	}
	text := n.applier.text
	s.Login = rules.Login{User: text(rules.MasterUser), AuthHash: rules.Hash(text(rules.MasterAuth)), OwnHash: rules.Hash(text("requirepass"))}
	return s
}

// Detach implements command.SharedHost.
func (n *Node) Detach(addresses []string) error {
	n.lock()
	defer n.mu.Unlock()
	switch {
	case n.o.Host.Cluster != nil:
		return errors.New("A cluster node leaves with CLUSTER RESET")
	case n.machine.Set().Empty():
		return nil
	}
	n.relink()
	former := n.former()
	for _, address := range addresses {
		if !slices.Contains(former, address) {
			return fmt.Errorf("%q is not a former master or replica of this server: SHARED STATUS lists them", address)
		}
	}
	if addresses == nil {
		addresses = former
	}
	n.detach(addresses)
	if n.file.err != nil {
		return fmt.Errorf("Detached, but not saved: %w", n.file.err)
	}
	return nil
}

// former returns the addresses of the former peers. mu is held.
func (n *Node) former() (addresses []string) {
	for _, p := range n.machine.Peers() {
		if p.Relation == rules.Former {
			addresses = append(addresses, p.Address)
		}
	}
	return addresses
}

// detach forgets former peers, and begins a branch. mu is held.
func (n *Node) detach(addresses []string) {
	n.machine.Detach(addresses, newID())
	n.file.save(n.machine, n.applier.held)
	n.o.Log.Noticef("Detached from %v: later changes of shared entries are dropped if this server becomes a replica there", addresses)
	n.publish()
	n.signal()
}

// Reset implements command.SharedHost.
func (n *Node) Reset() error {
	n.lock()
	defer n.mu.Unlock()
	return n.reset()
}

// ResetSoon implements command.SharedHost.
func (n *Node) ResetSoon() {
	n.resetWanted.Store(true)
	n.signal()
}

func (n *Node) reset() error {
	if n.machine.Set().Empty() {
		return nil
	}
	if err := n.file.remove(); err != nil {
		return err
	}
	n.dropped.settle(n.dropped.set.Entries)
	n.begin(rules.State{})
	n.o.Log.Noticef("Shared entries removed from this node: the users and settings that they have set stay until the next restart")
	return nil
}
