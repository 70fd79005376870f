// Package route says which requests a node of a cluster serves, and where it sends the clients of the
// others.
//
//	request ─► Check ─► "" ─► locks of the keys ─► Elsewhere ─► "" ─► handler
//	              └► error, such as MOVED             └► error, such as ASK
//
// While a slot moves, some of its keys are on one node and some on the other. Only whoever holds the locks
// of the keys can tell which. A Router belongs to one worker of the engine.
package route

import (
	"strconv"

	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/slotmove"
)

// Errors of requests that a node does not serve.
const (
	errCrossSlot = "-CROSSSLOT Keys in request don't hash to the same slot"
	errTryAgain  = "-TRYAGAIN Multiple keys request during rehashing of slot"
	errDown      = "-CLUSTERDOWN The cluster is down"
	errDownReads = "-CLUSTERDOWN The cluster is down and only accepts read commands"
	errUnserved  = "-CLUSTERDOWN Hash slot not served"

	errInterrupted = "-TRYAGAIN The migration of the key's slot was interrupted, and the key may be on two nodes (min-sync-replicas). 'kvorum cluster fix' finishes the migration"
)

// Wait stands for the error of a request whose slot is being handed over to another node: the request
// waits until it is known who serves the slot.
const Wait = "wait"

// Errors of commands of scripts that a node does not serve.
const (
	errScriptDown      = "-ERR Script attempted to execute a command while the cluster is down"
	errScriptDownReads = "-ERR Script attempted to execute a write command while the cluster is down and readonly"
	errScriptElsewhere = "-ERR Script attempted to access a non local key in a cluster node"
	errScriptCrossSlot = "-ERR Script attempted to access keys that do not hash to the same slot"
)

// Settings say what a node serves while the cluster is down.
type Settings struct {
	ReadsWhenDown  bool // cluster-allow-reads-when-down
	PubsubWhenDown bool // cluster-allow-pubsubshard-when-down
}

// Router checks the requests of one worker.
type Router struct {
	View *cluster.View // nil: the server is no node of a cluster
	host *command.Host
	ks   *keyspace.Keyspace
	refs []command.KeyRef // room for the keys of a queued command

	request    request // what Check has found out about the running request
	asked      bool    // the client says that another node has sent it here, or that keys move here
	scriptSlot int     // slot of the keys that the running script has used so far; -1: none yet

	scriptDB *keyspace.DB // database in which the running script has begun
}

// request is what Elsewhere needs to know about a request.
type request struct {
	view             *cluster.View // by which Check decided; nil: the request has no keys, or nobody asked
	writes, channels bool
	slot             int
	moving           bool           // keys of the slot are moving
	target           *cluster.Place // where they go; nil: they come to this node
}

// New returns a Router for a server that is no node yet.
func New(host *command.Host, ks *keyspace.Keyspace) Router { return Router{host: host, ks: ks} }

// Begin prepares for a request.
func (r *Router) Begin(s *command.Session, spec *command.Spec) {
	r.request, r.asked = request{}, s.Flags&command.AskedFor != 0 || spec.Flags&command.Asking != 0
}

// Moves reports whether keys of the request's slot are moving, so that Elsewhere has to look for the keys.
func (r *Router) Moves() bool { return r.request.moving }

// Check returns the error of a request with these keys, or channels, "" if this node serves the request.
// The order of the checks is Redis's.
func (r *Router) Check(s *command.Session, spec *command.Spec, writes, channels bool, set Settings, keys []keyspace.Key) string {
	r.request = request{writes: writes, channels: channels}
	if len(keys) == 0 {
		return ""
	}
	r.request.view = r.View
	at, same := keyspace.SlotOf(keys[0].Hash), true
	for i := range keys {
		same = same && keyspace.SlotOf(keys[i].Hash) == at
	}
	if same && r.View.Own.Has(at) {
		return ""
	}
	v, owner := r.View, r.View.Owner(at)
	switch {
	case v.Copied != "" && (writes || !set.ReadsWhenDown):
		return "-CLUSTERDOWN " + v.Copied
	case v.Fenced:
		return command.ErrFenced
	case owner == nil:
		return errUnserved
	case !same:
		return errCrossSlot
	case owner == v.Successor:
		return redirect(r.host, s, "-MOVED ", at, owner)
	case !v.OK && channels && !set.PubsubWhenDown, !v.OK && !channels && !set.ReadsWhenDown:
		return errDown
	case !v.OK && !channels && writes:
		return errDownReads
	}
	if v.Held != nil && owner == v.Self && v.Held.Has(at) && !channels {
		return Wait
	}
	reader := v.Replica && !writes && s.Flags&command.ReadsReplica != 0
	here := owner == v.Self || reader && owner == v.Master
	if !channels && (reader || !v.Replica) {
		leaves := here && v.Migrating[at] != nil
		comes := !leaves && v.Importing[at] != nil
		if spec.Name == "migrate" && (leaves || comes) {
			return ""
		}
		if leaves || comes && r.asked {
			r.request.moving, r.request.slot = true, at
			if leaves {
				r.request.target = v.Migrating[at]
			}
			return ""
		}
	}
	if here || channels && !writes && v.Replica && owner == v.Master {
		return ""
	}
	return redirect(r.host, s, "-MOVED ", at, owner)
}

func redirect(host *command.Host, s *command.Session, word string, at int, to *cluster.Place) string {
	if to.Client != (bus.ClientAddress{}) {
		endpoint := to.For(s.Viewer())
		to = &endpoint
	}
	return word + strconv.Itoa(at) + " " + host.Cluster.Endpoint(to) + ":" + strconv.Itoa(to.PortFor(s.Encrypted()))
}

// Elsewhere returns the error of a request that Check has accepted, but which this node cannot serve: some of its
// keys have moved, or another node has got the slot since. Else it returns "". The keys are locked.
func (r *Router) Elsewhere(s *command.Session, spec *command.Spec, args [][]byte, set Settings, keys []keyspace.Key, nowMs int64) string {
	if old := &r.request; old.view != nil && old.view != r.View {
		if text := r.Check(s, spec, old.writes, old.channels, set, keys); text != "" {
			return text
		}
	}
	if !r.request.moving {
		return ""
	}
	found := r.findKeys(s, spec, args, keys, nowMs)
	to := r.request.target
	switch {
	case found.crosses:
		return errTryAgain
	case to != nil && found.have > 0 && r.request.writes && r.host.InGroup() && r.host.Cluster.Moves().Doubts(r.request.slot):
		return errInterrupted
	case found.missing == 0 || to == nil && !found.several:
		return ""
	case to == nil || found.have > 0:
		return errTryAgain
	}
	return redirect(r.host, s, "-ASK ", r.request.slot, to)
}

// BeginScript prepares for the commands of a script that has declared these keys of a database.
func (r *Router) BeginScript(db *keyspace.DB, keys []keyspace.Key) {
	r.scriptDB, r.scriptSlot = db, -1
	if len(keys) > 0 {
		r.scriptSlot = keyspace.SlotOf(keys[0].Hash)
	}
}

// InScript returns the error of a command that a script calls, "" if this node serves it. keys are its keys or its
// sharded channels. oneSlot says that all commands of the script must use the same slot.
func (r *Router) InScript(s *command.Session, spec *command.Spec, args [][]byte, set Settings, oneSlot bool, keys []keyspace.Key, nowMs int64) string {
	if len(keys) == 0 || s.Flags&(command.Internal|command.MasterLink) != 0 {
		return ""
	}
	whole := r.request
	text := r.Check(s, spec, spec.Flags&command.Write != 0, spec.NamesChannels(), set, keys)
	if text == "" {
		text = r.Elsewhere(s, spec, args, set, keys, nowMs)
	}
	r.request = whole
	at := keyspace.SlotOf(keys[0].Hash)
	switch {
	case text == errDown:
		return errScriptDown
	case text == errDownReads:
		return errScriptDownReads
	case text == errInterrupted:
		return text
	case text != "":
		return errScriptElsewhere
	case oneSlot && r.scriptSlot >= 0 && r.scriptSlot != at:
		return errScriptCrossSlot
	}
	r.scriptSlot = at
	return ""
}

// Stray returns the error of a request by which another node brings keys, "" if it does just that.
func (r *Router) Stray(may command.Import, spec *command.Spec, args [][]byte, keys []keyspace.Key) string {
	if spec.FullName() == "cluster|syncslots" {
		return ""
	}
	if why := may.Over(); why != "" {
		return "-ERR " + why
	}
	for i := range keys {
		if !may.Has(keyspace.SlotOf(keys[i].Hash)) {
			return "-ERR Slot is not part of the migration"
		}
	}
	if spec.HighestDB != nil {
		if db := spec.HighestDB(args); db >= int64(r.ks.DBCount()) {
			return "-ERR " + slotmove.ReasonNoDatabase(db)
		}
	}
	if len(keys) == 0 && !spec.Selects() {
		return "-ERR Command is not part of a migration"
	}
	return ""
}

// Waiting returns the error of a request that waits for keys which this node does not serve any more, ""
// if it still does. On the client's loop.
func Waiting(v *cluster.View, host *command.Host, s *command.Session, w *command.Waiter) string {
	if v == nil || len(w.Keys) == 0 {
		return ""
	}
	if !v.OK {
		return errDown
	}
	at := keyspace.SlotOf(w.Keys[0].Hash)
	switch owner := v.Owner(at); {
	case owner == v.Self, v.Importing[at] != nil:
		return ""
	case owner == nil:
		return errUnserved
	case v.Replica && owner == v.Master && w.Spec.Flags&command.Write == 0 && s.Flags&command.ReadsReplica != 0:
		return ""
	default:
		return redirect(host, s, "-MOVED ", at, owner)
	}
}

// Contains reports whether a set of slots has all slots of another one.
func Contains(a, b *slot.Set) bool {
	for i := range b {
		if b[i]&^a[i] != 0 {
			return false
		}
	}
	return true
}
