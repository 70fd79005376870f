package server

import (
	"errors"
	"fmt"

	"kvorum/rules/quorum"
)

// The server as a witness, and what a data server tells about its witness.

// loadAsWitness returns an error if the directory has the snapshot of a data server.
func (s *Server) loadAsWitness() error {
	s.eng.BecomeWitness()
	err := s.files.Load(s.beginServing)
	s.eng.Exclusive(func() {
		if err == nil && s.ks.Len() > 0 {
			err = errors.New("server: this server has witness yes, but its RDB file has keys. Give the witness an empty directory")
		}
	})
	return err
}

// witnessReplication writes the section Replication of a witness.
func (r *report) witnessReplication() {
	status := r.s.group.Status()
	records := status.Records
	r.line("role", "witness")
	r.line("witness_groups", len(records))
	if status.Unsaved != "" {
		r.line("sync_warning", "this witness cannot write its group file: "+status.Unsaved)
	}
	if len(records) == 0 {
		return
	}

	last := &records[len(records)-1]
	r.line("sync_id", last.ID)
	r.line("sync_group", shownName(&last.Group))
	r.line("sync_epoch", last.Group.Epoch.Number)
	if behind := last.Group.Behind(); behind != "" {
		r.line("sync_behind", behind)
	}
}

// witnessLines writes the rows of a data server about its witness, if it has one.
func (r *report) witnessLines(w *quorum.WitnessStatus) {
	state := "away"
	switch {
	case w.At == quorum.Address{}:
		return
	case w.ID == "":
		state = "joining"
	case w.Online:
		state = "online"
	}
	r.line("sync_witness", fmt.Sprintf("id=%s,ip=%s,port=%d,state=%s", w.ID, w.At.Host, w.At.Port, state))
	r.line("sync_witness_online", oneIf(w.Online))
	r.line("sync_alone", oneIf(w.Alone))
	if w.Behind != "" {
		r.line("sync_behind", w.Behind)
	}
}
