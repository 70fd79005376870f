package move

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"kvorum/proxy/place"
	"kvorum/resp"
)

// Key returns the key of the cluster that has the entry of a pool. It is a hash in database 0, which nodes of kvorum treat
// as reserved (keyspace.ReservedPrefix).
func Key(pool string) string { return "__kvorum_move__:" + pool }

// ConnName returns the name that the proxies of a pool give their connections to the cluster.
func ConnName(pool string) string {
	return fmt.Sprintf("kvorum-proxy-%08x", crc32.ChecksumIEEE([]byte(pool)))
}

// Step says how far a move is.
type Step string

// The steps. A pool that no import has touched has the step "".
const (
	Copying Step = "copying"
	Closing Step = "closing" // requests wait for the decision
	Moved   Step = "moved"
	GivenUp Step = "given-up"
	Final   Step = "final" // the keys are in the cluster, and the operator has closed the way back
)

// Entry says where the keys of a pool are. The zero value stands for a cluster without an entry.
type Entry struct {
	InCluster bool   `json:"in_cluster"` // false: the old servers have the keys
	Step      Step   `json:"step"`
	Attempt   string `json:"attempt"` // name that differs for each attempt of each import
	HoldMs    int64  `json:"hold_ms"` // a proxy gives the move up when it has seen Closing for so long
	// Withdrawn says that the import has ended the attempt without asking for Moved. So no failover can lead to Moved any more.
	Withdrawn bool `json:"withdrawn,omitempty"`

	// DecidedMs orders the decisions. An import raises it when it begins and when it changes the side; older versions drop it.
	DecidedMs int64 `json:"decided_ms,omitempty"`

	Databases []int               `json:"databases,omitempty"` // databases of the old servers that move; nil for all
	Servers   map[string]Settings `json:"servers,omitempty"`   // what Reopen restores, by the names of the old servers

	Origin Origin `json:"-"`
	Lost   *Entry `json:"-"` // a later entry with the other side, which a proxy has followed before the cluster lost it

	text string // the entry as the cluster has it
}

// Is reports whether two entries that a Store has returned are the same.
func (e Entry) Is(other Entry) bool { return e.text == other.text }

// With returns the entry at another step.
func (e Entry) With(step Step) Entry {
	e.Step, e.Withdrawn = step, false
	return e
}

// Hold returns HoldMs as a duration.
func (e Entry) Hold() time.Duration { return time.Duration(e.HoldMs) * time.Millisecond }

// String returns the side that has the keys and the step, as INFO shows them.
func (e Entry) String() string {
	side := "old-servers"
	if e.InCluster {
		side = "cluster"
	}
	if e.Step == "" {
		return "keys=" + side + ",step=none"
	}
	return "keys=" + side + ",step=" + string(e.Step)
}

// parseEntry reads the reply to HMGET of the fields entry, origin, lost and lost-origin.
func parseEntry(fields resp.Value) (Entry, error) {
	if len(fields.Elems) != 4 {
		return Entry{}, fmt.Errorf("the migration record cannot be read: %.100q", fields.Text())
	}
	e, err := DecodeEntry(string(fields.Elems[0].Str), fields.Elems[1].Str)
	if err != nil {
		return e, err
	}
	lost, err := DecodeEntry(string(fields.Elems[2].Str), fields.Elems[3].Str)
	if lost.overrules(e) {
		e.Lost = &lost
	}
	return e, err
}

// Encode returns an entry that a Store has returned in the form that DecodeEntry reads.
func (e Entry) Encode() (text string, origin []byte) {
	origin, _ = json.Marshal(e.Origin) // an Origin has a JSON
	return e.text, origin
}

// DecodeEntry reads the fields entry and origin of a record.
func DecodeEntry(text string, origin []byte) (e Entry, err error) {
	e.text = text
	if text == "" {
		return e, nil
	}
	if err := json.Unmarshal([]byte(text), &e); err != nil || !slices.Contains([]Step{Copying, Closing, Moved, GivenUp, Final}, e.Step) {
		return Entry{}, fmt.Errorf("the migration record cannot be read: %.100q", text)
	}
	if len(origin) > 0 && json.Unmarshal(origin, &e.Origin) != nil {
		return Entry{}, fmt.Errorf("the origin of the migration cannot be read: %.100q", origin)
	}
	return e, nil
}

// Report is what a proxy tells the import.
type Report struct {
	Placement string           `json:"placement"`         // checksum of where keys lie; equal in all programs that look for each key on the same old server
	Seen      string           `json:"seen,omitempty"`    // Entry.Attempt of the entry that the proxy follows
	Seconds   int64            `json:"seconds"`           // for how long the proxy has counted
	Refused   map[string]int64 `json:"refused,omitempty"` // requests that a cluster would have refused, by command

	Names     []string `json:"names,omitempty"`     // Identity.Names
	Addresses []string `json:"addresses,omitempty"` // Identity.Addresses
	RunID     string   `json:"run_id,omitempty"`    // of one of the old servers; "" until one has answered
	MasterID  string   `json:"master_id,omitempty"` // replication ID of that server, if it is a replica
	Rejected  string   `json:"apart,omitempty"`     // Entry.rejectionMark of a record that the proxy does not follow
	Unsure    bool     `json:"unsure,omitempty"`    // the reason for Rejected is the verdict Unsure, not Other

	// SplitTags counts, by command, the requests whose keys share a hash tag but not an old server.
	SplitTags map[string]int64 `json:"split_tags,omitempty"`

	Backends map[string]Backend `json:"backends,omitempty"` // by their names; nil from proxies for Codis

	Age time.Duration `json:"-"` // how long ago the proxy has written the report; set by Store.Reports
}

// Placement returns Report.Placement for a pool of twemproxy, whose clients use the database db.
func Placement(o place.Options, db int) string {
	var servers []string
	for _, s := range o.Servers {
		servers = append(servers, fmt.Sprintf("%q:%d", s.Name, s.Weight))
	}
	slices.Sort(servers)
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(fmt.Append(nil, servers, o.Hash, " ", o.Distribution, " ", o.Tag, db)))
}
