package host

// How the files of an installation relate to the services that run already.

import (
	"errors"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"kvorum/client/topology"
)

// holdBack takes out of the next files what must not reach a server by a restart: min-sync-replicas before its time (sync.go), and
// another master only because the first host has been removed.
func (s *session) holdBack(next []file) error {
	var former []file
	if err := (directory{path: s.etc("")}).readJSON(formerFile, &former); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	lacking, begun := s.syncProgress()
	for i, f := range next {
		if len(lacking) > 0 && !begun {
			next[i].Text = withLines(next[i].Text, syncDirective, "")
			if s.Kind == monitored && f.Name == s.ownSentinel().file() { // the mark of markReadyForSync must outlast a restart
				next[i].Text = withLines(next[i].Text, "user "+syncReadyUser, "user "+syncReadyUser+" off\n")
			}
		}
		at := slices.IndexFunc(former, func(old file) bool { return old.Name == f.Name })
		if at >= 0 && len(s.Removed) > 0 {
			next[i].Text = withLines(next[i].Text, "replicaof", linesOf(former[at].Text, "replicaof"))
		}
	}
	return nil
}

// installedFiles returns the configuration of each service.
func (s *session) installedFiles() map[service]string {
	files := map[service]string{}
	for _, own := range s.own() {
		files[own], _ = directory{path: s.etc("")}.read(own.file()) // a missing file has no directives
	}
	return files
}

// needsRestart reports whether a running service lacks anything in which two versions of its file differ.
func (s *session) needsRestart(own service, before, after string) bool {
	for line := range strings.Lines(before + "\n" + after) {
		name := directiveOf(line)
		if name != "" && valueOf(before, name) != valueOf(after, name) && !s.isInEffect(own, name, after) {
			return true
		}
	}
	return false
}

// isInEffect reports whether a service is known to run with the value that a directive has in a file.
func (s *session) isInEffect(own service, name, content string) bool {
	send := s.at(own.address())
	var running text
	switch {
	case name == "sentinel monitor": // its state file overrides the address
		master, _, _ := topology.AskMonitored(send, s.Name)
		return master != nil && master.Quorum == quorumOf(content)
	case name == syncDirective && s.SyncAdded, name == "user "+syncReadyUser: // see enableSync
		return true
	case strings.HasPrefix(name, "user "):
		list, _ := send("ACL", "LIST") // empty after an error
		for _, user := range list.Elems {
			running.line("%s", user.Str)
		}
	default:
		if pair, _ := send("CONFIG", "GET", name); len(pair.Elems) == 2 {
			running.line("%s %q", name, pair.Elems[1].Str)
		}
	}
	return running.Len() > 0 && valueOf(running.String(), name) == valueOf(content, name)
}

// quorumOf returns the quorum in a Sentinel's file; 0 if there is none.
func quorumOf(content string) int {
	line := strings.TrimSpace(linesOf(content, "sentinel monitor"))
	quorum, _ := strconv.Atoi(line[strings.LastIndexByte(line, ' ')+1:])
	return quorum
}

// lowerQuorum gives a running Sentinel the quorum of its file after a removal. That is safe at any time, as a failover still needs a
// majority of the known Sentinels.
func (s *session) lowerQuorum(own service, content string) error {
	if own.program != sentinel || len(s.Removed) == 0 {
		return nil
	}
	master, _, _ := topology.AskMonitored(s.at(own.address()), s.Name) // without an answer it gets the quorum by a restart
	if master == nil || master.Quorum <= quorumOf(content) {
		return nil
	}
	return s.insist(own.address(), "SENTINEL", "SET", s.Name, "quorum", strconv.Itoa(quorumOf(content)))
}
