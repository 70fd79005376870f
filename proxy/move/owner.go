package move

import (
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"

	"kvorum/client"
)

// Several records may be about the same servers: in two clusters, or under two names. And an operator may reopen the servers by hand while a
// record stays. So the import notes two things among the Settings of each server, where proxies of all versions keep them:
//
//	its mark     The refusal has it as the value of maxLag, which means nothing while the server wants tooMany replicas, and which
//	             all versions restore. Older versions have no mark in the record and none in the refusal.
//	the run_id   As long as the keys are in the cluster, this process accepts writes only if somebody has reopened it by hand.

const (
	markNote    = "fence-mark"
	processNote = "fenced-run-id"

	firstMark = 1_000_000_000 // there are as many marks; Redis keeps maxLag in 32 bits
)

// NewMark returns a text by which the refusals of one import are known.
func NewMark() string { return strconv.Itoa(firstMark + rand.IntN(firstMark)) }

func isMark(lag string) bool {
	n, _ := strconv.Atoi(lag) // 0 is no mark
	return n/firstMark == 1
}

// errForeign says that a server is left as it is, because the entry is not the one of its refusal.
var errForeign = errors.New("it refuses clients because of another migration. Check the name of the pool, and the cluster of moves_to")

// errOutdated says that a server is left as it is, because a rollback has reopened all servers that it has filled.
var errOutdated = errors.New("it has refused clients since before the rollback, so its keys may be outdated. Check the servers of the pool")

// refusal is what the settings of a server tell about a Fence.
type refusal struct {
	writes, frozen bool   // the results of RefuseWrites and Freeze
	mark           string // "" if it has none
}

func refusalAt(d client.Sender) (refusal, error) {
	found := Settings{}
	for _, name := range []string{maxLag, minReplicas, "slaveof"} { // the mark first, or a refusal that just ends would seem to have none
		value, err := setting(d, name)
		if err != nil {
			return refusal{}, err
		}
		found[name] = value
	}
	r := refusal{writes: found[minReplicas] == tooMany, frozen: found["slaveof"] == noMasterHost+" "+noMasterPort}
	if isMark(found[maxLag]) {
		r.mark = found[maxLag]
	}
	return r, nil
}

func (r refusal) stands() bool { return r.writes || r.frozen }

// isForeign reports whether the server refuses clients for another import than the one with a mark. A server that is only
// frozen, without a mark, is nobody's: an import that was too slow has frozen it after a proxy had reopened it.
func (r refusal) isForeign(mark string) bool {
	return r.mark != mark && (r.writes || r.frozen && r.mark != "")
}

// mark returns the mark of the newest import to the cluster; "" if it has none.
func (e Entry) mark() string {
	for _, was := range e.Servers {
		return was[markNote]
	}
	return ""
}

// AllowsReopening reports whether the entry is that of a move to the cluster which is not being decided, and has left the keys on the old
// servers. After a rollback no server is reopened: see errOutdated.
func (e Entry) AllowsReopening() bool { return !e.InCluster && e.Step != Closing && e.Step != Moved }

// precludesRefusal reports whether a rollback has ended the refusals of an import without a mark. Any that is found now is a later one.
func (e Entry) precludesRefusal() bool { return e.Step == Moved && !e.InCluster && e.mark() == "" }

// AnyForeign reports whether one of some old servers refuses clients because of a migration that the entry does not know.
func (e Entry) AnyForeign(running []Process) bool {
	return slices.ContainsFunc(running, func(p Process) bool {
		switch {
		case p.Frozen && e.precedesFreeze(), p.refusal.stands() && e.precludesRefusal():
			return true
		case e.InCluster && p.refusal.mark == "": // a changed setting must not rule out the rollback
			return false
		}
		return p.refusal.isForeign(e.mark())
	})
}

// watchesServers reports whether the entry relies on the refusal of its old servers.
func (e Entry) watchesServers() bool { return e.InCluster && e.Step == Moved }

// Reopened returns the names of the old servers that accept writes again although the entry has the keys in the cluster. Clients may have
// used them since, so nobody but the operator knows which side is current.
func (e Entry) Reopened(running []Process) (names []string) {
	for _, p := range running {
		for _, was := range e.Servers {
			if e.watchesServers() && was[processNote] == p.RunID && !p.IsReplica && !p.refusal.stands() {
				names = append(names, p.Name)
			}
		}
	}
	return Union(names)
}

// ReopenedAdvice tells an operator how to go on after Entry.Reopened has found a server.
func (s *Store) ReopenedAdvice() string {
	return "If the old servers have the current keys, stop the proxies that use the cluster, run DEL " + s.key + " in the cluster, and then SAVE " +
		"on each node that has save points. If the cluster has them, run kvorum cluster import with --same-pool. See " + LossManual + "."
}

// withoutProcesses returns settings for which Entry.Reopened finds no server.
func withoutProcesses(servers map[string]Settings) map[string]Settings {
	servers = maps.Clone(servers)
	for name, was := range servers {
		servers[name] = maps.Clone(was)
		delete(servers[name], processNote)
	}
	return servers
}

// findsReopened reports whether an entry that the proxy is about to follow has an old server that was reopened by hand.
func (w *Watcher) findsReopened(e Entry) (bool, error) {
	id := w.Identity()
	if id.InCluster || !e.watchesServers() || len(e.Reopened(Probe(id.Names, w.AddressOf, w.DialOld))) == 0 {
		return false, nil
	}
	now, err := w.Store.Load() // a rollback may have begun since the entry was read
	return err == nil && now.Is(e), err
}

// reopenedProblem returns what a proxy tells about the result of findsReopened. effect is what it does about it.
func (w *Watcher) reopenedProblem(effect string) string {
	return "the migration record says that the keys are in the cluster of moves_to, but an old server has been reopened by hand, so " +
		effect + ". " + w.Store.ReopenedAdvice()
}

// whyRefusing returns the reason for which a server refuses clients after the rollback of an entry.
func whyRefusing(c *client.Conn, e Entry) error {
	found, err := refusalAt(c.Do)
	switch {
	case err != nil, !found.stands():
		return err
	case found.isForeign(e.mark()):
		return errForeign
	}
	return errOutdated
}
