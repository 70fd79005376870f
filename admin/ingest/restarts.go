package ingest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/proxy/move"
)

// A server that restarts during an import ends that import, whose connections break. This file is about restarts at other times: the result of
// a cutover is saved, and no later command deletes the only copy of keys that a restart may have lost on the other side.

// volatile says why a server is not saved, if its operator does not rely on snapshots or may not. It is a warning only.
type volatile string

func (v volatile) Error() string { return string(v) }

// errSnapshot says that a server has failed to write a snapshot that its operator relies on.
var errSnapshot = errors.New("BGSAVE has failed; its log file says why")

// stopsMigration reports whether an error of Server.save ends the migration. holder says that the server is one of those that have the keys.
func stopsMigration(err error, holder bool) bool {
	return err == errSnapshot || holder && !errors.As(err, new(volatile)) && !refused(err)
}

// withNodes returns some servers, and after them all other nodes of the cluster.
func (p *Pool) withNodes(servers []*Server) []*Server {
	return slices.Concat(servers, slices.DeleteFunc(slices.Clone(p.Nodes), func(n *Server) bool {
		return slices.ContainsFunc(servers, func(s *Server) bool { return s.Host == n.Host && s.Port == n.Port })
	}))
}

// Save has the side that has the keys, and the migration record, written to disk. masters are those of the cluster.
func (p *Pool) Save(out Messages, masters []*Server) error {
	if !p.entry.InCluster {
		masters = p.Servers
	}
	return p.save(out, masters, nil)
}

// save makes the servers that have the keys, and all nodes, complete a snapshot unless they have an AOF. A node other than the
// holders may be unreachable. runIDs has the processes that have got the keys, if these are known.
func (p *Pool) save(out Messages, holders []*Server, runIDs map[*Server]string) error {
	var mu sync.Mutex
	var unsaved []string
	announce := announcer(out)
	err := eachOf(p.withNodes(holders), func(s *Server) error {
		err := s.save(runIDs[s], announce)
		address := s.Host
		if s.Port != 0 {
			address = client.Address(strings.Trim(s.Host, "[]"), s.Port)
		}
		if err == nil || stopsMigration(err, slices.Contains(holders, s)) {
			return listed(address, err)
		}
		mu.Lock()
		defer mu.Unlock()
		unsaved = append(unsaved, strings.ReplaceAll(listed(address, err).Error(), "\n", " "))
		return nil
	})
	slices.Sort(unsaved)
	if len(unsaved) > 0 {
		out.Warn("*** These servers have not saved the pool's keys or the migration record, and lose them in a restart:\n%s\n", strings.Join(unsaved, "\n"))
	}
	if err != nil {
		return wire.Failf("The migration record says %s, but the keys are not saved:\n%w\n"+
			"Keep the servers of both sides. %s", p.entry, err, saveAdvice)
	}
	return nil
}

// announcer returns a function that tells once why the import waits.
func announcer(out Messages) func() {
	return sync.OnceFunc(func() { fmt.Fprint(out.Writer, ">>> Waiting for snapshots of the servers that have no AOF\n") })
}

// saveAdvice is the next step after a snapshot has failed.
const saveAdvice = "A server whose BGSAVE has failed refuses writes by default (MISCONF). Remove the cause and run BGSAVE there, " +
	"or set stop-writes-on-bgsave-error no if a restart may bring back older keys and an older migration record. " +
	"Restart a replica that has exited. Then run the same command again."

// trySnapshots returns an error if a node cannot complete the snapshot that follows the cutover. A failure then would stop the pool's writes.
func (p *Pool) trySnapshots(j *Job) error {
	announce := announcer(j.Out)
	err := eachOf(p.withNodes(j.Masters), func(s *Server) error {
		if err := s.save("", announce); stopsMigration(err, slices.Contains(j.Masters, s)) {
			return listed(client.Address(strings.Trim(s.Host, "[]"), s.Port), err)
		}
		return nil
	})
	if err != nil {
		return wire.Failf("These nodes cannot save a snapshot, so no key was copied:\n%w\n%s", err, saveAdvice)
	}
	return nil
}

// save makes a server without an AOF complete a snapshot that begins after the call. runID is the process that has the keys, or "".
func (s *Server) save(runID string, announce func()) error {
	r, err := s.dial()
	if err != nil {
		return err
	}
	defer r.Close()
	info, err := r.info("default")
	switch {
	case err != nil || info.Persistence.AOF:
		return err
	case runID != "" && info.RunID != runID:
		return errors.New("it has restarted since the cutover and has probably lost keys; to return to the other side's copy, see " + move.LossManual)
	}
	points, known, err := client.AskSetting(r.Do, "save")
	switch { // a snapshot that no save point replaces would bring deleted keys back at a restart
	case err != nil && !refused(err):
		return err
	case !known:
		return volatile("it has no AOF, and CONFIG GET does not tell whether it has save points")
	case points == "":
		return volatile("it has neither an AOF nor save points")
	}
	announce()
	failed, err := r.Save()
	if failed || (refusal(err) != "" && !refused(err)) { // as when Redis cannot fork
		return r.failedSnapshot()
	}
	return err
}

// failedSnapshot returns the error for a server whose BGSAVE has failed.
func (r *reader) failedSnapshot() error {
	stops, _, _ := client.AskSetting(r.Do, "stop-writes-on-bgsave-error") // without a reply the default counts
	if stops == "no" {
		return volatile(errSnapshot.Error() + ". Until one succeeds, a restart loads the last snapshot, whose older migration record can send proxies to the wrong side")
	}
	return errSnapshot
}

// nodeRunIDs returns Origin.NodeRunIDs. masters has those that are known.
func (p *Pool) nodeRunIDs(masters map[*Server]string) []string {
	others := topology.AskAll(p.Nodes, func(n *Server) (runID string) {
		_ = eachInfo([]*Server{n}, func(_ *Server, _ string, info nodeinfo.Status) error { // a replica may be down
			runID = info.RunID
			return nil
		})
		return runID
	})
	return move.Union(slices.Collect(maps.Values(masters)), slices.DeleteFunc(others, func(id string) bool { return id == "" }))
}

// RestartedServers returns the names of the old servers that are other processes than in the attempt that has failed last.
func (p *Pool) RestartedServers() (names []string) {
	was := p.entry.Origin.RunIDs
	if p.entry.Step == move.Moved || len(was) == 0 {
		return nil
	}
	for _, running := range p.Probe() {
		if !slices.Contains(was, running.RunID) {
			names = append(names, running.Name)
		}
	}
	return names
}

// RestartedMasters returns a line for each master with slots whose process has started since the cutover. emptied says that one of them
// has no keys now.
func (p *Pool) RestartedMasters(masters []*Server) (lines []string, emptied bool, err error) {
	isNew, err := p.startedSinceCutover()
	if err != nil {
		return nil, false, err
	}
	err = eachInfo(masters, func(s *Server, address string, info nodeinfo.Status) error {
		if s.Slots.Len() > 0 && isNew(info) {
			lines, emptied = append(lines, fmt.Sprintf("%s has %d keys", address, info.Keys())), emptied || info.Keys() == 0
		}
		return nil
	})
	return lines, emptied, err
}

// RemovedMasters returns a line for each master that had keys at the cutover, and has left the cluster, which has so many keys now. A drain
// or a failover keeps the keys, so lost is true only if the cluster has shrunk by more than half of what one of them had.
func (p *Pool) RemovedMasters(keysNow int64) (lines []string, lost bool) {
	had, missing := p.entry.Origin.MasterKeys, -keysNow
	for _, keys := range had {
		missing += keys
	}
	for _, id := range slices.Sorted(maps.Keys(had)) {
		if had[id] > 0 && !slices.ContainsFunc(p.Nodes, func(n *Server) bool { return n.ID == id }) {
			lines = append(lines, fmt.Sprintf("%s had %d keys", id, had[id]))
			lost = lost || missing > had[id]/2
		}
	}
	return lines, lost
}

// CountKeys returns the number of keys in all databases of some servers.
func CountKeys(servers []*Server) (keys int64, err error) {
	err = eachInfo(servers, func(_ *Server, _ string, info nodeinfo.Status) error {
		keys += info.Keys()
		return nil
	})
	return keys, err
}

// startedSinceCutover returns a test for a node of the cluster. Only for a record without the nodes' run IDs does it compare uptimes.
func (p *Pool) startedSinceCutover() (func(nodeinfo.Status) bool, error) {
	origin := p.entry.Origin
	if len(origin.NodeRunIDs) > 0 {
		return func(s nodeinfo.Status) bool { return !slices.Contains(origin.NodeRunIDs, s.RunID) }, nil
	}
	if origin.CutoverMs == 0 { // a record of version 4044435a
		return func(nodeinfo.Status) bool { return false }, nil
	}
	var now time.Time // taken before the uptimes, so that the cutover seems newer rather than older
	err := withRetries(context.Background(), func() (err error) { now, err = p.Store.Now(); return err })
	since := now.Sub(time.UnixMilli(origin.CutoverMs))
	return func(s nodeinfo.Status) bool { return time.Duration(s.UptimeSec)*time.Second+move.UptimeError < since }, err
}
