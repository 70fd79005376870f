package quorum

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Epoch numbers an election. By is the ID of the candidate, which uses no number twice.
type Epoch struct {
	Number uint64 `json:"number"`
	By     string `json:"by,omitempty"`
}

// compare orders epochs as cmp.Compare does.
func (e Epoch) compare(other Epoch) int {
	return cmp.Or(cmp.Compare(e.Number, other.Number), strings.Compare(e.By, other.By))
}

// Address is where a server takes requests. The zero Address is none.
type Address struct {
	Host string `json:"host,omitempty"`
	Port int    `json:"port,omitempty"`
}

// String returns the address as host:port.
func (a Address) String() string {
	if strings.Contains(a.Host, ":") {
		return "[" + a.Host + "]:" + strconv.Itoa(a.Port)
	}
	return a.Host + ":" + strconv.Itoa(a.Port)
}

// Member is a server of a group.
type Member struct {
	ID   string  `json:"id"`
	At   Address `json:"at"`
	Node string  `json:"node,omitempty"` // ID of the server in its cluster
}

// List names the members that count, and how many of them a master needs beside itself.
type List struct {
	K   int
	IDs []string

	Witness string // the one of IDs that has no data (witness.go); "": none
	Behind  string // with Witness: the data member that may lack committed writes; "": none
}

// others returns how many members beside the master must know of a change of the group. This is K, unless the list is still too
// short for any write to be confirmed.
func (l *List) others() int { return min(l.K, len(l.IDs)-1) }

// voters returns how many members must answer in an election.
func (l *List) voters() int { return len(l.IDs) - l.others() }

// count returns for how many members of the list has returns true.
func (l *List) count(has func(id string) bool) (n int) {
	for _, id := range l.IDs {
		if has(id) {
			n++
		}
	}
	return n
}

// Group describes a group. Only a master makes a new version of it, and nobody changes the slices of an existing one.
type Group struct {
	Name    string   `json:"name,omitempty"` // random name of the group; "" if there is no group
	Epoch   Epoch    `json:"epoch"`          // epoch of the master that has made this version
	Version uint64   `json:"version"`
	Lists   []List   `json:"lists,omitempty"`   // one list; during a change the old one and the new one
	Members []Member `json:"members,omitempty"` // all servers in Lists, and the master, with their addresses
	Shard   string   `json:"shard,omitempty"`   // ID of its shard in a cluster: see shard.go
	Note    string   `json:"note,omitempty"`    // what the master wants all later masters to know

	Restored uint64 `json:"restored,omitempty"` // number of the last epoch whose master has brought the data of a backup
	Restorer string `json:"restorer,omitempty"` // ID of that master

	FsyncedBy string `json:"fsyncs,omitempty"` // while a member is marked: ID of the master that has fsynced all committed writes (W6)
}

// compare orders two versions of a group as cmp.Compare does.
func (g *Group) compare(other *Group) int {
	return cmp.Or(g.Epoch.compare(other.Epoch), cmp.Compare(g.Version, other.Version))
}

// member returns the member with an ID, nil if there is none.
func (g *Group) member(id string) *Member {
	if i := slices.IndexFunc(g.Members, func(mb Member) bool { return mb.ID == id }); i >= 0 {
		return &g.Members[i]
	}
	return nil
}

// newest returns the list that counts when a change that is under way is over.
func (g *Group) newest() *List { return &g.Lists[len(g.Lists)-1] }

// check returns an error if a group that has come from a file or from another server cannot be used.
func (g *Group) check() error {
	if g.Name == "" {
		return nil
	}
	if len(g.Lists) < 1 || len(g.Lists) > 2 {
		return fmt.Errorf("the group has %d lists of members", len(g.Lists))
	}
	for _, l := range g.Lists {
		distinct := slices.Compact(slices.Sorted(slices.Values(l.IDs)))
		if l.K < 1 || len(l.IDs) == 0 || len(distinct) != len(l.IDs) || l.count(func(id string) bool { return g.member(id) == nil }) > 0 {
			return errors.New("a list of members is damaged")
		}
		if !l.hasValidWitness() {
			return errors.New("a list with a witness is damaged")
		}
	}
	return nil
}

// Term is the time of one master.
type Term struct {
	Epoch   Epoch  `json:"epoch"`
	ReplID  string `json:"history,omitempty"` // replication ID of the master's stream
	Start   int64  `json:"start"`             // offset at which the master has all that it has inherited
	LeaseMs int64  `json:"lease,omitempty"`   // length of the master's leases
	// Whole says that the data are those of this term's master from an AOF without positions, and that their offset is not
	// known. No replica has more confirmed writes then, if the AOF was synced always.
	Whole bool `json:"whole,omitempty"`
}

// State is what must outlive the process.
type State struct {
	Format   int     `json:"format"`
	ID       string  `json:"id"`
	Promise  Epoch   `json:"promise"`  // the server takes no part in older epochs
	Term     Term    `json:"term"`     // newest term that the server has joined or led
	Reached  Term    `json:"reached"`  // newest term whose Start the data had reached when the state was saved
	Followed Address `json:"followed"` // address at which the server has found the master of Term
	Group    Group   `json:"group"`

	// Versions of kvorum that do not know the following fields pass over them, and drop them when they write the file.
	Ranks       []Term    `json:"ranks,omitempty"`    // which epoch the data of a replication ID have reached: see rank.go
	Left        Departure `json:"left,omitzero"`      // last group that the server has left
	Restored    bool      `json:"restored,omitempty"` // the data are a backup, which is to replace those of all members after the next start
	FounderOnly bool      `json:"lone,omitempty"`     // the server has founded the group, which has never had another member or candidate
	Origin      string    `json:"origin,omitempty"`   // with FounderOnly: replication ID of the data with which the server has started and founded the group
	Plain       string    `json:"plain,omitempty"`    // ID of the node that this replica in a cluster has last followed, if that had no group
	AOF         string    `json:"aof,omitempty"`      // name of the server's AOF, by which a server with another port finds this file
	Intact      string    `json:"intact,omitempty"`   // AOF.OwnerToken if the member is intact: see intact.go

	Records []Record `json:"records,omitempty"` // of a witness, the last changed one at the end

	Moved bool `json:"-"` // the state was found in the file of another port
}

// The forms of a State.
const (
	format        = 1
	witnessFormat = 2 // of a witness, and of the members of its groups
)

// neededFormat returns the oldest format that can hold the state.
func (s *State) neededFormat() int {
	if len(s.Records) > 0 || s.Group.HasWitness() {
		return witnessFormat
	}
	return format
}

// Text returns the state as its file has it.
func (s *State) Text() []byte {
	text, _ := json.MarshalIndent(s, "", "  ") // strings and numbers always have a text
	return append(text, '\n')
}

// ParseState reads what Text has returned.
func ParseState(text []byte) (s State, err error) {
	if err := json.Unmarshal(text, &s); err != nil {
		return s, err
	}
	switch {
	case s.Format != format && s.Format != witnessFormat:
		return s, fmt.Errorf("it has format %d, and this version of kvorum reads formats %d and %d", s.Format, format, witnessFormat)
	case s.ID == "":
		return s, errors.New("it names no ID")
	}
	for i := range s.Records {
		if err := s.Records[i].Group.check(); err != nil {
			return s, err
		}
	}
	return s, s.Group.check()
}
