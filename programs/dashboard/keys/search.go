package keys

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"kvorum/admin/reach"
	"kvorum/admin/text"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/resp"
)

const (
	scanCount     = 100 // keys that one SCAN looks at: other clients wait for a SCAN no longer than for a few requests
	sliceTime     = 250 * time.Millisecond
	namesMax      = 200  // a slice ends when it has found so many keys
	prefixesMax   = 2000 // a slice ends when it has found so many prefixes
	largestMax    = 50
	nameBytesMax  = 64 << 10 // the page shows only so many of the first bytes of a key's name
	sliceBytesMax = 4 << 20  // a slice ends when its names have so many bytes
	separator     = ":"
)

// The memory for a reply of SCAN. Whoever shows or counts keys needs only the beginning of very long names.
var (
	shownNames = reach.Budget{Total: 16 << 20, Head: nameBytesMax + utf8.UTFMax, Whole: 2 << 20}
	wholeNames = reach.Budget{Total: 64 << 20, Head: math.MaxInt}
)

// Query asks for the next slice of a search.
type Query struct {
	Mode    string `json:"mode"`    // list, tree or largest
	Pattern string `json:"pattern"` // as typed: see patternOf
	Type    string `json:"type"`    // "" for all types
	Prefix  string `json:"folder"`  // tree: the escaped prefix whose parts are wanted
	// Cursors has the places from the slice before, by group; nil begins a search.
	Cursors map[string]Cursor `json:"cursors"`
}

// Cursor is how far the search has come on one master.
type Cursor struct {
	Next    string `json:"next"` // cursor for the next SCAN; "" at the end
	Scanned int64  `json:"looked"`
}

// Found is a key.
type Found struct {
	Name  string `json:"name"` // name of the key, escaped
	Group string `json:"group"`
	Type  string `json:"type,omitempty"`
	Size  int64  `json:"size,omitempty"` // bytes of memory for the largest keys, requests for hot keys

	Usage
	TTLMs int64 `json:"ttl,omitempty"` // 0 without a TTL
}

// Slice is what a part of a search has found.
type Slice struct {
	Keys     []Found           `json:"keys"`
	Prefixes map[string]int    `json:"folders"` // number of keys by escaped prefix
	Cursors  map[string]Cursor `json:"cursors"`
	Done     bool              `json:"done"`
	Percent  int               `json:"percent"`
	Missed   []text.Phrase     `json:"missed,omitempty"` // masters that are left out, and why
	// Selection is the escaped prefix that the keys of the search have, and no others; "" if no prefix selects just these.
	Selection string `json:"selection"`
}

// search is a slice that is being made.
type search struct {
	Store
	Query
	parent string
	match  []string // the options of SCAN
	end    time.Time

	mu    sync.Mutex
	slice Slice
	bytes int // length of the names in slice
}

// Search walks over the keys of all masters for a short time.
func (s Store) Search(ctx context.Context, q Query) (*Slice, error) {
	if s.Overview.Misled() != nil {
		return nil, s.Overview.CheckUnambiguous()
	}
	parent, err := text.Unescape(q.Prefix)
	if err != nil {
		return nil, err
	}
	if !slices.Contains([]string{"list", "tree", "largest"}, q.Mode) {
		return nil, text.Say("error.unknown", q.Mode)
	}
	w := &search{Store: s, Query: q, parent: parent, end: time.Now().Add(sliceTime), slice: Slice{Prefixes: map[string]int{}, Cursors: map[string]Cursor{}}}
	typed := patternOf(q.Pattern)
	w.match = []string{"MATCH", typed.glob}
	if q.Pattern == "" {
		w.match[1] = startingWith(parent)
	}
	if q.Type != "" {
		w.match = append(w.match, "TYPE", q.Type)
	} else {
		w.slice.Selection = text.Escape(typed.within(parent))
	}
	groups := s.Overview.Holders()
	if len(groups) == 0 {
		return nil, text.Say("error.nobody")
	}
	cursors, errs := make([]Cursor, len(groups)), make([]error, len(groups))
	reach.Each(len(groups), func(i int) {
		cursor, known := q.Cursors[groups[i].Name]
		if !known {
			cursor.Next = "0"
		}
		cursors[i], errs[i] = w.walk(ctx, groups[i].Name, groups[i].Master, cursor)
	})
	w.slice.Done = true
	var scanned, all int64
	for i, g := range groups {
		if client.IsReply(errs[i], "NOAUTH", "NOPERM", "WRONGPASS") {
			return nil, errs[i]
		}
		if errs[i] != nil {
			w.slice.Missed, cursors[i].Next = append(w.slice.Missed, text.Of(errs[i])), ""
		}
		w.slice.Cursors[g.Name] = cursors[i]
		w.slice.Done = w.slice.Done && cursors[i].Next == ""
		count := s.Overview.Node(g.Master).KeysIn(s.Database)
		scanned, all = scanned+min(cursors[i].Scanned, count), all+count
	}
	w.slice.Percent = int(min(99, 100*scanned/max(all, 1)))
	return &w.slice, nil
}

// walk goes on with the search on one master until the slice is full.
func (w *search) walk(ctx context.Context, group, address string, cursor Cursor) (Cursor, error) {
	if cursor.Next == "" || w.full() {
		return cursor, nil
	}
	c, err := w.dial(ctx, address)
	if err != nil {
		return cursor, err
	}
	defer c.Close()
	for more := true; more; more = cursor.Next != "" && !w.full() {
		var names []string
		if names, cursor.Next, err = scan(c, shownNames, cursor.Next, w.match); err != nil {
			return cursor, err
		}
		cursor.Scanned += scanCount
		if err := w.take(c, group, names); err != nil {
			return cursor, err
		}
	}
	return cursor, nil
}

func (w *search) full() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.slice.Keys) >= namesMax || len(w.slice.Prefixes) >= prefixesMax || w.bytes >= sliceBytesMax || time.Now().After(w.end)
}

// take adds the names of one SCAN to the slice.
func (w *search) take(c *reach.Conn, group string, names []string) error {
	if w.Mode == "tree" {
		names = w.fold(names)
	}
	if len(names) == 0 {
		return nil
	}
	found, err := w.describe(c, group, names)
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, f := range found {
		if w.Mode == "largest" {
			f.Size = f.Memory
		}
		w.slice.Keys = append(w.slice.Keys, f)
		w.bytes += len(f.Name)
	}
	if w.Mode == "largest" {
		w.slice.Keys = largest(w.slice.Keys)
	}
	return nil
}

// describe returns the type, the size and the TTL of those of some keys that the person may read.
func (w *search) describe(c *reach.Conn, group string, names []string) ([]Found, error) {
	var questions [][]string
	for _, name := range names {
		questions = append(questions, []string{"TYPE", name}, []string{"MEMORY", "USAGE", name}, []string{"PTTL", name})
	}
	replies, err := c.Batch(questions...)
	if err != nil {
		return nil, err
	}
	found := make([]Found, 0, len(names)) // sampled points into it
	var sampled []measured
	for i, name := range names {
		own := replies[i*len(replies)/len(names):]
		if own[0].IsError() && strings.HasPrefix(string(own[0].Str), "NOPERM") && strings.Contains(string(own[0].Str), "key") {
			continue // SCAN also names keys that the person may not read
		}
		if err := c.Failed(own[1]); w.Mode == "largest" && client.IsReply(err, "NOPERM", "ERR") {
			return nil, err
		}
		f := Found{Name: text.Escape(text.Head(name, nameBytesMax)), Group: group, Usage: Usage{Memory: own[1].Int}, TTLMs: max(own[2].Int, 0)}
		if !own[0].IsError() {
			f.Type = text.Line(string(own[0].Str))
		}
		found = append(found, f)
		if f.Memory > 0 && f.Type != "string" {
			sampled = append(sampled, measured{Found: &found[len(found)-1], key: name})
		}
	}
	return found, measure(c, sampled)
}

func largest(list []Found) []Found {
	slices.SortFunc(list, func(a, b Found) int { return cmp.Or(cmp.Compare(b.Size, a.Size), cmp.Compare(a.Name, b.Name)) })
	return list[:min(len(list), largestMax)]
}

// fold counts the names that have a longer prefix than the one that is wanted, and returns those directly under it.
func (w *search) fold(names []string) (direct []string) {
	counts := map[string]int{}
	for _, name := range names {
		rest, inside := strings.CutPrefix(name, w.parent)
		if part, _, deeper := strings.Cut(text.Head(rest, nameBytesMax), separator); inside && deeper {
			counts[w.parent+part+separator]++
		} else if inside {
			direct = append(direct, name)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for child, count := range counts {
		w.slice.Prefixes[text.Escape(child)] += count
		w.bytes += len(child)
	}
	return direct
}

// scan sends one SCAN. next is "" at the end.
func scan(c *reach.Conn, b reach.Budget, cursor string, options []string) (names []string, next string, err error) {
	v, err := c.Skim(b, append([]string{"SCAN", cursor, "COUNT", strconv.Itoa(scanCount)}, options...)...)
	if err != nil || len(v.Elems) < 2 {
		return nil, "", err
	}
	for _, name := range v.Elems[1].Elems {
		names = append(names, string(name.Str))
	}
	if next = string(v.Elems[0].Str); next == "0" {
		next = ""
	}
	return names, next, nil
}

// eachBatch calls work with the keys of one master that begin with a prefix, a few at a time.
func (s Store) eachBatch(ctx context.Context, address, prefix string, b reach.Budget, work func(c *reach.Conn, names []string) error) error {
	c, err := s.dial(ctx, address)
	if err != nil {
		return err
	}
	defer c.Close()
	for cursor := "0"; cursor != "" && err == nil; {
		var names []string
		if names, cursor, err = scan(c, b, cursor, []string{"MATCH", startingWith(prefix)}); len(names) > 0 {
			err = work(c, names)
		}
	}
	return err
}

// Count returns how many keys begin with a prefix. After an error it returns how many it has found.
func (s Store) Count(ctx context.Context, prefix string) (int64, error) {
	var count atomic.Int64
	groups := s.Overview.Holders()
	errs := make([]error, len(groups))
	reach.Each(len(groups), func(i int) {
		errs[i] = s.eachBatch(ctx, groups[i].Master, prefix, shownNames, func(_ *reach.Conn, names []string) error {
			count.Add(int64(len(names)))
			return nil
		})
	})
	return count.Load(), cmp.Or(errs...)
}

// Purge deletes the keys of one master that begin with a prefix, and returns how many it has deleted. It fails if there are more than limit.
func (s Store) Purge(ctx context.Context, address, prefix string, limit int64) (deleted int64, err error) {
	err = s.eachBatch(ctx, address, prefix, wholeNames, func(c *reach.Conn, names []string) error {
		for len(names) > 0 {
			if deleted == limit {
				return text.Say("error.purge.more")
			}
			allowed := min(int64(len(names)), limit-deleted)
			count, err := s.unlink(c, names[:allowed])
			deleted, names = deleted+count, names[allowed:]
			if err != nil {
				return err
			}
		}
		return nil
	})
	return deleted, err
}

func (s Store) unlink(c *reach.Conn, names []string) (deleted int64, err error) {
	commands := make([][]string, len(names)) // the keys of one command would have to be in one slot
	for i, name := range names {
		commands[i] = []string{"UNLINK", name}
	}
	replies, err := c.Batch(commands...)
	for i, reply := range replies {
		deleted += reply.Int
		if err == nil && !s.isMisplaced(c.Address, names[i], reply) {
			err = c.Failed(reply)
		}
	}
	return deleted, err
}

// isMisplaced reports whether a master's reply is about an invisible copy of a key, whose slot has belonged to another master all along.
func (s Store) isMisplaced(address, name string, reply resp.Value) bool {
	if !reply.IsError() || !strings.HasPrefix(string(reply.Str), "MOVED ") || len(s.Overview.Moves) > 0 {
		return false
	}
	owner := s.Overview.Owner(slot.Of([]byte(name)))
	return owner != nil && owner.Address != address
}
