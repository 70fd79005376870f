package quorum

import "slices"

// An election compares data by their rank: the newest epoch that they have reached, and then their offset. The AOF or the RDB
// file says which offset of which replication ID the data are. The group file says which epoch that is. The two are written at
// different moments, a crash may fall between them, and after a full resync the AOF stays as it was until its rewrite ends.
// So the group file does not describe the present data. It has a table that is true for whatever data a start finds:
//
//	replication ID   from offset   epoch
//	h1               0             1
//	h2               0             1        data that continue under h2, and have not reached the start of its term
//	h2               500           2
//
// Q10: the table on disk has a replication ID before the data do. Data that it does not know rank below all others, be they
// damaged, edited or brought from elsewhere.

// ranksMax is how many rows the table keeps. An election adds up to four.
const ranksMax = 64

// remember adds a row to the table: data of t.ReplID have reached t.Epoch from the offset t.Start on.
func (s *State) remember(t Term) {
	t.LeaseMs = 0
	if t.ReplID == "" || t.Epoch == (Epoch{}) || slices.Contains(s.Ranks, t) {
		return
	}
	s.Ranks = append(slices.Clone(s.Ranks[max(len(s.Ranks)+1-ranksMax, 0):]), t)
}

// replIDs returns the replication IDs of the table.
func (s *State) replIDs() (ids []string) {
	for _, t := range s.Ranks {
		if !slices.Contains(ids, t.ReplID) {
			ids = append(ids, t.ReplID)
		}
	}
	return ids
}

// continued returns the row for this server's data once they have another replication ID.
func (m *Machine) continued(replID string) Term {
	t := m.data.reached
	t.ReplID = replID
	return t
}

// loaded returns the term that the loaded data have reached.
func (m *Machine) loaded() (reached Term) {
	s, v := &m.state, &m.view
	if s.Restored {
		return Term{}
	}
	if v.ReplID == "" {
		return m.loadedWithoutPosition()
	}
	rows := s.Ranks
	if len(rows) == 0 {
		rows = []Term{s.Term, s.Reached, {Epoch: s.Reached.Epoch, ReplID: s.Term.ReplID, Start: s.Reached.Start, Whole: s.Reached.Whole}}
	}
	for _, t := range rows {
		if t.ReplID == v.ReplID && v.End >= t.Start && t.Epoch.compare(reached.Epoch) > 0 {
			reached = t
		}
	}
	return reached
}

// loadedWithoutPosition returns the term of data whose replication ID is not known. A version of kvorum that kept no table wrote no
// positions into its AOF either, so a power loss left it in this state. Its master acknowledged only what its own AOF had.
func (m *Machine) loadedWithoutPosition() Term {
	s, v := &m.state, &m.view
	if len(s.Ranks) > 0 || !v.Logged || v.Empty {
		return Term{}
	}
	t := s.Reached
	if s.Term.Epoch.By == s.ID && s.Term.Epoch.compare(t.Epoch) > 0 {
		t = s.Term
	}
	t.ReplID, t.Whole = "", t.Whole || t.Epoch.By == s.ID
	return t
}

// isNewer reports whether the data of a rank above those of b.
func (m *Machine) isNewer(a, b *Message) bool {
	switch {
	case a.Data.ReplID == "" || b.Data.ReplID == "": // the data were dropped for a full resync that has not ended
		return b.Data.ReplID == "" && a.Data.ReplID != ""
	case a.Data.Epoch == (Epoch{}) && b.Data.Epoch == (Epoch{}) && a.Empty != b.Empty: // nothing else is known about either
		return b.Empty
	case !m.keeps(compareEpochs):
		return a.Data.Start > b.Data.Start
	}
	return compareData(&a.Data, &b.Data) > 0
}
