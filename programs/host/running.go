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
	s.spareOwnMonitor(former, next)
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

// quorumOf returns the quorum in a Sentinel's file; 0 if there is none.
func quorumOf(content string) int {
	line := strings.TrimSpace(linesOf(content, "sentinel monitor"))
	quorum, _ := strconv.Atoi(line[strings.LastIndexByte(line, ' ')+1:])
	return quorum
}

// lowerQuorum gives a running Sentinel the quorum of its file after a removal. That is safe at any time, as a failover still needs a
// majority of the known Sentinels.
func (s *session) lowerQuorum(own service) error {
	if own.program != sentinel {
		return nil
	}
	content, err := directory{path: s.etc("")}.read(own.file())
	if err != nil {
		return err
	}
	master, _, _ := topology.AskMonitored(s.at(own.address()), s.Name) // without an answer it gets the quorum by a restart
	if master == nil || !s.lowersQuorum(master.Quorum, content) {
		return nil
	}
	return s.insist(own.address(), "SENTINEL", "SET", s.Name, "quorum", strconv.Itoa(quorumOf(content)))
}

func (s *session) lowersQuorum(running int, content string) bool {
	return len(s.Removed) > 0 && running > quorumOf(content)
}
