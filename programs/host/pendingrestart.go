package host

// A service awaits a restart if a pending update (pending.go) gives a directive another value than the service has started with, and
// nothing has applied or will apply that value at run time. Not every directive can be queried, so an installation first saves the file of
// each running process, with its run ID. A process that has no such record has started with the installed file.

import (
	"slices"
	"strings"

	"kvorum/base/nodeinfo"
	"kvorum/client/topology"
	"kvorum/rules/shared"
)

// startedFile has a startRecord for each service's file.
const startedFile = ".started.json"

type startRecord struct {
	RunID string // "" if the process did not answer
	Text  string
}

// startRecords returns what the running servers and Sentinels have started with. A proxy reloads its file.
func (s *session) startRecords() map[string]startRecord {
	etc := directory{path: s.etc("")}
	var saved map[string]startRecord
	_ = etc.readJSON(startedFile, &saved) // without it, the installed files count

	records := map[string]startRecord{}
	running := slices.DeleteFunc(s.own(), func(own service) bool { return own.program == proxy || !s.active(own) })
	for _, a := range s.survey(running) {
		record, found := saved[a.file()]
		restarted := record.RunID != "" && a.RunID != "" && record.RunID != a.RunID
		if !found || restarted {
			record.Text, _ = etc.read(a.file()) // a missing file has no directives
		}
		if a.RunID != "" {
			record.RunID = a.RunID
		}
		records[a.file()] = record
	}
	return records
}

// awaitingRestart returns the running services that need kvorum host restart to get what is in etc, which has the installed files or is
// a trial copy. It changes nothing.
func (s *session) awaitingRestart(etc directory) []service {
	records := s.startRecords()
	return slices.DeleteFunc(s.own(), func(own service) bool {
		started, runs := records[own.file()]
		if !runs {
			return true
		}
		wanted, updated := etc.preview(own.file())
		return !slices.ContainsFunc(updated, func(name string) bool {
			return valueOf(started.Text, name) != valueOf(wanted, name) && !s.needsNoRestart(own, name, wanted) && !s.isShared(own, name)
		})
	})
}

// announceRestarts tells the operator which services await a restart, and through their INFO also kvorum status.
func (s *session) announceRestarts(etc directory) error {
	var runIDs []string
	for _, a := range s.survey(s.awaitingRestart(etc)) {
		s.advise("%s gets its new configuration at the next: kvorum host restart", a.unit())
		runIDs = append(runIDs, a.RunID)
	}
	_, err := etc.write(jsonFile(nodeinfo.AwaitingFile, runIDs))
	return err
}

// needsNoRestart reports whether a service is known to run with the value that a directive has in a file, or gets it from an installation.
func (s *session) needsNoRestart(own service, name, content string) bool {
	send := s.at(own.address())
	var running text
	switch {
	case name == "sentinel monitor": // its state file overrides the address
		master, _, _ := topology.AskMonitored(send, s.Name)
		return master != nil && (master.Quorum == quorumOf(content) || s.lowersQuorum(master.Quorum, content))
	case name == "replicaof": // the Sentinels choose the master
		return true
	case name == syncDirective && s.SyncAdded, name == "user "+syncReadyUser: // see enableSync
		return true
	case name == witnessDirective: // see switchWitness
		return true
	case strings.HasPrefix(name, "user "):
		list, err := send("ACL", "LIST")
		if err != nil {
			return false
		}
		for _, user := range list.Elems {
			running.line("%s", user.Str)
		}
		for _, g := range grants {
			applies := g.kind == s.Kind && g.program == own.program && name == "user "+g.user
			if applies && g.missing(linesOf(running.String(), name), linesOf(content, name)) != nil {
				return true
			}
		}
	default:
		if pair, _ := send("CONFIG", "GET", name); len(pair.Elems) == 2 {
			running.line("%s %q", name, pair.Elems[1].Str)
		}
	}
	return running.Len() > 0 && valueOf(running.String(), name) == valueOf(content, name)
}

// isShared reports whether a shared entry overrides a directive of a service's file. A deleted user does, and a deleted setting does not.
func (s *session) isShared(own service, name string) bool {
	if own.program != dataServer {
		return false
	}
	dump, _ := s.at(own.address())("SHARED", "DUMP")
	set, _ := shared.Parse(string(dump.Str)) // empty after an error
	for _, entry := range set.Entries {
		if entry.Kind == shared.User && name == "user "+entry.Name {
			return true
		}
		if entry.Kind == shared.Setting && name == entry.Name {
			return !entry.Deleted
		}
	}
	return false
}
