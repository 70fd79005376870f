package ingest

import "slices"

// Another application may create a key in the cluster at any time, under a name that the source has or gets, too. So a key is overwritten
// or deleted only if the import has sent it. The first RESTORE of a name has no REPLACE, and its BUSYKEY ends the import.

// sentKeys are the hashes of the keys that a part has written to the cluster and not deleted since.
type sentKeys struct {
	snapshot []uint64        // those of the snapshot; in order when it has been copied
	later    map[uint64]bool // what has changed since
}

func (s *sentKeys) inSnapshot(h uint64) bool {
	_, found := slices.BinarySearch(s.snapshot, h)
	return found
}

func (s *sentKeys) has(h uint64) bool {
	if sent, changed := s.later[h]; changed {
		return sent
	}
	return s.inSnapshot(h)
}

func (s *sentKeys) set(h uint64, sent bool) {
	if sent == s.inSnapshot(h) {
		delete(s.later, h)
		return
	}
	if s.later == nil {
		s.later = map[uint64]bool{}
	}
	s.later[h] = sent
}

// mayReplace reports whether a key of the cluster may be overwritten or deleted.
func (p *part) mayReplace(n name) bool {
	return p.Replace || p.sent.has(n.hash()) || p.journal.hasBrought(n)
}

// noteSent records that a key was written to the cluster after the snapshot, or deleted there.
func (p *part) noteSent(n name, sent bool) {
	if !p.Replace {
		p.sent.set(n.hash(), sent)
	}
}
