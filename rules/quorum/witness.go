package quorum

import (
	"encoding/json"
	"fmt"
	"slices"
)

// A list with a witness has two data members, one witness, and k = 1. Any two of the three agree on promises and on versions of the group,
// as in other lists. But the witness has no data, so the list also says which data member may lack committed writes: List.Behind, the mark.
//
//	W1  A write needs every data member, except one whose mark two members of the list have on disk.
//	W2  The witness stores no version from before its promise.
//	W3  An election needs two members, among them a data member that the newest version does not mark.
//	W4  A winner inherits the mark of the other data member.
//	W5  A mark is cleared only when writes and leases need the member again, and it has all that was committed without it.
//	W6  From before a mark until after its end, the master fsyncs what it commits. So it needs no wait if it restarts intact.
//	W7  A marked member is not intact. It becomes so again when it has fsynced what it had missed.
//
// So an unmarked member has every committed write, and each election without a lone master meets the mark. That master needs no lease.
//
// This file has the rules of elections. mark.go sets and clears the mark, witnesslist.go changes the members, and witnessstore.go is
// the witness itself.

// listText is a List in files and messages. With a witness its members are under another key.
type listText struct {
	K       int      `json:"k"`
	IDs     []string `json:"ids,omitempty"`
	Voters  []string `json:"voters,omitempty"`
	Witness string   `json:"witness,omitempty"`
	Behind  string   `json:"behind,omitempty"`
}

// MarshalJSON implements json.Marshaler.
func (l List) MarshalJSON() ([]byte, error) {
	if l.Witness == "" {
		return json.Marshal(listText{K: l.K, IDs: l.IDs})
	}
	return json.Marshal(listText{K: l.K, Voters: l.IDs, Witness: l.Witness, Behind: l.Behind})
}

// UnmarshalJSON implements json.Unmarshaler.
func (l *List) UnmarshalJSON(text []byte) error {
	var t listText
	err := json.Unmarshal(text, &t)
	*l = List{K: t.K, IDs: append(t.IDs, t.Voters...), Witness: t.Witness, Behind: t.Behind}
	return err
}

// witnessList returns the list of two data members and a witness, without a mark.
func witnessList(a, b, witness string) List {
	return List{K: 1, IDs: slices.Sorted(slices.Values([]string{a, b, witness})), Witness: witness}
}

// hasValidWitness reports whether Witness and Behind fit the rest of the list.
func (l *List) hasValidWitness() bool {
	if l.Witness == "" {
		return l.Behind == ""
	}
	data := l.dataMembers()
	validMark := l.Behind == "" || slices.Contains(data, l.Behind)
	return l.K == 1 && len(l.IDs) == 3 && len(data) == 2 && validMark
}

func (l *List) dataMembers() []string {
	return slices.DeleteFunc(slices.Clone(l.IDs), func(id string) bool { return id == l.Witness })
}

// inSync returns the data members that are not marked.
func (l *List) inSync() []string {
	return slices.DeleteFunc(l.dataMembers(), func(id string) bool { return id == l.Behind })
}

// hasVoters reports whether the members for which counts returns true are enough for an election (Q4, W3).
func (l *List) hasVoters(counts func(id string) bool) bool {
	return l.count(counts) >= l.voters() && (l.Witness == "" || slices.ContainsFunc(l.inSync(), counts))
}

// HasWitness reports whether a witness is a member.
func (g *Group) HasWitness() bool { return g.witness() != nil }

// witness returns the witness of the newest list that has one, or nil.
func (g *Group) witness() *Member {
	for _, l := range slices.Backward(g.Lists) {
		if l.Witness != "" {
			return g.member(l.Witness)
		}
	}
	return nil
}

func (g *Group) isWitness(id string) bool {
	return id != "" && slices.ContainsFunc(g.Lists, func(l List) bool { return l.Witness == id })
}

// DataMembers returns the members that are no witnesses.
func (g *Group) DataMembers() []Member {
	return slices.DeleteFunc(slices.Clone(g.Members), func(mb Member) bool { return g.isWitness(mb.ID) })
}

// Behind returns the ID of a marked member, "" if there is none.
func (g *Group) Behind() string {
	for _, l := range g.Lists {
		if l.Behind != "" {
			return l.Behind
		}
	}
	return ""
}

func (g *Group) marks(id string) bool {
	return id != "" && slices.ContainsFunc(g.Lists, func(l List) bool { return l.Behind == id })
}

// unmark clears the marks of a member in a copy of the lists.
func (g *Group) unmark(id string) {
	g.Lists = slices.Clone(g.Lists)
	for i := range g.Lists {
		if g.Lists[i].Behind == id {
			g.Lists[i].Behind = ""
		}
	}
}

// hasKeptWrites reports whether the sender of an answer, which may be nil, is certain to have all that it has acknowledged (Q8, W6).
func (c *campaign) hasKeptWrites(a *Message) bool {
	return a != nil && (a.Complete || a.Intact && a.ID == c.group.FsyncedBy)
}

// inheritMarks adapts a version of the group to this server, which has won an election and so has the newest data (W4).
func (m *Machine) inheritMarks(g *Group) {
	if g.marks(m.state.ID) {
		m.data.intact = intactness{} // W7
		g.unmark(m.state.ID)
	}
	if !m.keeps(inheritMark) {
		g.unmark(g.Behind())
	}
	if g.FsyncedBy != m.state.ID || g.Behind() == "" {
		g.FsyncedBy = ""
	}
}

// absentees returns the members that have not answered the request for a promise.
func (c *campaign) absentees() (ids []string) {
	for _, v := range c.voters {
		if v.answer == nil {
			ids = append(ids, v.id)
		}
	}
	return ids
}

// salvageWitness lets a salvaged group keep a witness that has answered, so that the survivor can serve alone. g has the data members that
// have answered, this server first. If there is no second one, an absent one stays until it returns or is replaced.
func (c *campaign) salvageWitness(g *Group, own *Message) {
	witness := c.group.witness()
	if witness == nil || c.answerOf(witness.ID, own) == nil || len(g.Members) > 2 {
		return
	}
	for _, mb := range c.group.DataMembers() {
		if len(g.Members) == 1 && mb.ID != own.ID {
			g.Members = append(g.Members, mb)
		}
	}

	l := witnessList(own.ID, g.Members[1].ID, witness.ID)
	l.Behind = g.Members[1].ID
	g.Lists, g.Members = []List{l}, append(g.Members, *witness)
}

// missingInSync returns the only member with all committed writes if it has not answered, else nil.
func (c *campaign) missingInSync(own *Message) *Member {
	for _, l := range c.group.Lists {
		if l.Behind != "" && c.answerOf(l.inSync()[0], own) == nil {
			return c.group.member(l.inSync()[0])
		}
	}
	return nil
}

// onlyCopy says why an election needs such a member.
func onlyCopy(mb *Member) string {
	return fmt.Sprintf("the member at %s has continued without its replica, so only it has all acknowledged writes", mb.At)
}

// noteReported keeps the newest version that others have told of. So a replica without a master learns that it is marked.
func (m *Machine) noteReported(g *Group) {
	if g.HasWitness() && g.Name == m.state.Group.Name && g.compare(m.reportedGroup()) > 0 {
		m.reported = *g
	}
}

// reportedGroup returns that version, or this server's own if it is newer. No commit and no election depends on it.
func (m *Machine) reportedGroup() *Group {
	if m.reported.Name == m.state.Group.Name && m.reported.compare(&m.state.Group) > 0 {
		return &m.reported
	}
	return &m.state.Group
}
