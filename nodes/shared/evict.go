package shared

// Of all entries, only maxmemory and its policy can destroy data. They may come late, or from a server that should not have had a say, so
// a node does not begin to evict for them unless the operator has just asked it about that value, as the tool does with SHARED PREPARE.
// Otherwise the setting is held at its former value, also over restarts, and is reported as drift.

import (
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"kvorum/config"
	rules "kvorum/rules/shared"
)

const limit, policy, compression = "maxmemory", "maxmemory-policy", "value-compression"

var errWouldEvict = errors.New("it could evict keys, and this node was not asked about it, so it keeps its former value. Set the value that you want")

// askedFor is how long after SHARED PREPARE a value counts as the operator's. A plan of the dashboard asks, too, and may never be run.
const askedFor = 10 * time.Second

// The replica of a full cache has a little more than the limit of its master, which evicts for it. So a replica takes a limit that is
// up to 1/replicaExcess below its used memory.
const replicaExcess = 10

// question is a value about which the node was asked.
type question struct {
	value string
	at    time.Time
}

// holdBack decides which of some changed entries are held. doubtful says that they are from a former peer at a start.
// joins says that they are the node's first: it takes the policy of its deployment. The file is saved with the result before they are applied.
func (a *applier) holdBack(changed []rules.Entry, doubtful, joins bool) {
	a.o.ConfigMu.RLock()
	defer a.o.ConfigMu.RUnlock()
	limitHeld := false
	for _, name := range []string{limit, policy} {
		i := slices.IndexFunc(changed, func(e rules.Entry) bool { return e.Kind == rules.Setting && e.Name == name })
		if i < 0 {
			continue
		}
		delete(a.held, name)
		delete(a.unsized, name)
		checked := (a.serving || doubtful) && !(joins && (name == policy || a.isCompressingReplica(changed)))
		if e := changed[i]; !e.Deleted && checked && a.wouldEvict(name, e.Value, limitHeld) {
			a.held[name], _ = a.o.Config.Text(name)
			limitHeld = true
			if !a.knowsSize() {
				a.unsized[name] = e
			}
		}
	}
	for _, e := range changed {
		if e.Kind == rules.Setting {
			delete(a.asked, e.Name)
		}
	}
}

// isCompressingReplica reports whether the node is a replica that has value-compression once some entries are applied. A new one has loaded
// its data without a limit, and so uncompressed: its used memory does not tell what fits. The configuration is locked.
func (a *applier) isCompressingReplica(changed []rules.Entry) bool {
	value, _ := a.o.Config.Text(compression)
	for _, e := range changed {
		if e.Kind == rules.Setting && e.Name == compression && !e.Deleted {
			value = e.Value
		}
	}
	return a.o.Engine.IsReplica() && strings.EqualFold(value, "yes")
}

// fitsOnlyCompressed reports whether the uncompressed data exceed the limit of the next start.
func (a *applier) fitsOnlyCompressed(set rules.Set) bool {
	eng := a.o.Engine
	_, saved := eng.KS.Compressed()
	memoryMax := eng.Settings().Memory.Max
	if e, shared := set.Find(rules.Key{Kind: rules.Setting, Name: limit}); shared && !e.Deleted {
		memoryMax = limitOf(e.Value)
	}
	return saved > 0 && memoryMax > 0 && eng.UsedMemory()+saved > memoryMax
}

// knowsSize is false while a starting node has not loaded its data.
func (a *applier) knowsSize() bool { return a.serving || a.loaded }

// checkWithSize decides again about what was held at the start, when the size of the data was unknown. mu is held.
func (n *Node) checkWithSize() {
	a := &n.applier
	if len(a.unsized) == 0 {
		return
	}
	entries := slices.Collect(maps.Values(a.unsized))
	a.holdBack(entries, true, false)
	n.file.save(n.machine, a.held)
	a.apply(entries)
	n.drift = len(n.findDrift())
	n.publish()
}

// wouldEvict reports whether a new value of a setting can make the node evict keys that it would have kept. limitHeld says that the value
// has come with a limit that is held. The configuration is locked.
func (a *applier) wouldEvict(name, value string, limitHeld bool) bool {
	if asked := a.asked[name]; asked.value == value && time.Since(asked.at) < askedFor {
		return false
	}
	used, now := a.o.Engine.UsedMemory(), a.o.Config.Int(limit)
	if !a.knowsSize() {
		used = math.MaxInt64
	}
	if name == policy {
		old, _ := a.o.Config.Text(policy)
		value = strings.ToLower(value)
		widens := old == "noeviction" && value != old || strings.HasPrefix(old, "volatile") && strings.HasPrefix(value, "allkeys")
		return widens && (now > 0 || limitHeld)
	}
	next := limitOf(value)
	if a.o.Engine.IsReplica() && a.knowsSize() {
		used -= used / replicaExcess
	}
	return next > 0 && next < used && (now == 0 || next < now)
}

// limitOf returns the bytes of a value of maxmemory.
func limitOf(value string) int64 {
	trial := config.New(config.Options{})
	_ = trial.Set([][2]string{{limit, value}}, config.SetContext{}) // an invalid value is reported when it is set
	return trial.Int(limit)
}
