package keycmd

import (
	"kvorum/base/ascii"
	"kvorum/base/glob"
	"kvorum/base/num"
	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object"
	"kvorum/resp"
)

var scanSpec = &command.Spec{
	Name: "scan", Since: "2.8.0", Group: "generic",
	Complexity: "O(1) for every call. O(N) for a complete iteration, including enough command calls for the cursor to return back to 0. N is the number of elements inside the collection.",
	Summary:    "Iterates with a cursor over the keys of a database, one batch per call.",
	Arity:      -2, Flags: command.ReadOnly, Categories: command.CatKeyspace,
	History: []command.Change{{Since: "6.0.0", Text: "Added the `TYPE` subcommand."}},
	Tips:    []string{"nondeterministic_output", "request_policy:special", "response_policy:special"},
	Args: []command.Arg{
		{Name: "cursor", Type: "integer"},
		{Name: "pattern", Type: "pattern", Token: "MATCH", Optional: true},
		{Name: "count", Type: "integer", Token: "COUNT", Optional: true},
		{Name: "type", Type: "string", Token: "TYPE", Since: "6.0.0", Optional: true},
	},
	Mode: command.LocksItself, Handler: scan,
}

const (
	scanCount = 10 // keys asked for unless COUNT says otherwise
	// scanEffort is how many buckets are looked at for each key asked for, so that a call ends soon
	// in a database of nearly empty buckets.
	scanEffort    = 10
	scanEffortMax = 1 << 40 // far below the counts whose products overflow
)

// scanner is a running SCAN: all that it needs after its context is gone.
type scanner struct {
	db      *keyspace.DB
	now     int64
	cursor  uint64
	slots   *slotRange // slots whose keys CLUSTERSCAN wants; nil for SCAN
	only    int        // the only slot that is walked, or noSlot
	count   int64
	pattern []byte // nil: all
	byType  bool
	typ     string // type wanted if byType is set; in any case

	keys    resp.Writer // the keys found so far, encoded
	found   int
	visited int64
	removes bool     // expired keys are removed; off the loop they are left to the background expiry
	expired [][]byte // expired keys of the last step, if removes is set
}

func scan(c *command.Ctx) {
	s := scanner{db: c.DB, now: c.KeysNow(), count: scanCount}
	var ok bool
	s.cursor, ok = c.Cursor(1)
	if !ok {
		return
	}
	if !s.parse(c) {
		return
	}
	s.only = onlySlot(c.KS, s.pattern)
	if s.only != noSlot && int(s.cursor%slot.Count) < s.only {
		s.cursor = uint64(s.only)
	}
	s.run(c)
}

// run walks and replies, on the loop or off it.
func (s *scanner) run(c *command.Ctx) {
	if s.count >= longWalk && keysToWalk(c, s.only) >= longWalk {
		s.runOff(c)
		return
	}
	s.keys.B = c.Buf[:0]
	s.removes = true
	s.walk(command.NoPass{}, c)
	s.header(c.W)
	c.W.Raw(s.keys.B)
	c.Buf = s.keys.B
}

// runOff has a copy of the scanner go on off the loop.
func (s scanner) runOff(c *command.Ctx) {
	s.pattern = kept(s.pattern)
	pass := c.World.Pass()
	c.Sess.Task = func(w *resp.Writer) {
		defer pass.Close()
		s.keys = resp.Writer{InPieces: true, Grown: w.Grown}
		s.walk(pass, nil)
		s.header(w)
		w.Move(&s.keys)
	}
}

// parse reads the options; ok is false after the error reply.
func (s *scanner) parse(c *command.Ctx) (ok bool) {
	for i := 2; i < len(c.Args); i += 2 {
		more := i+1 < len(c.Args)
		switch {
		case more && c.Is(i, "count"):
			if s.count, ok = c.Int(i + 1); !ok {
				return false
			}
			if s.count < 1 {
				c.Err(command.ErrSyntax)
				return false
			}
		case more && c.Is(i, "match"):
			s.pattern = patternOf(c.Args[i+1])
		case more && c.Is(i, "type"):
			s.byType, s.typ = true, string(c.Args[i+1])
		case more && s.slots != nil && c.Is(i, "slot"):
			if !s.slots.choose(c, i+1) {
				return false
			}
		default:
			c.Err(command.ErrSyntax)
			return false
		}
	}
	return true
}

// walk goes on from the cursor until enough keys were looked at. With a context it also removes
// expired keys; without one they are left to the background expiry.
func (s *scanner) walk(pass command.Pass, c *command.Ctx) {
	effort := min(s.count, scanEffortMax) * scanEffort
	for more := true; more && effort > 0 && s.visited < s.count && !s.keys.Unwanted(); effort-- {
		pass.Enter()
		switch {
		case s.slots != nil:
			s.cursor = s.db.ScanSlots(s.cursor, s.slots.last+1, s.visit)
		case s.only != noSlot:
			s.cursor = s.db.ScanSlots(s.cursor, s.only+1, s.visit)
		default:
			s.cursor, _ = s.db.Scan(s.cursor, false, s.visit)
		}
		pass.Leave()
		if len(s.expired) > 0 {
			s.expire(c)
		}
		more = s.cursor != 0
	}
}

func (s *scanner) visit(e keyspace.Entry) {
	s.visited++
	key := object.Key(e.Rec)
	if s.pattern != nil && !glob.Match(s.pattern, key) || unlisted(s.db, key, s.pattern) {
		return
	}
	if e.Expired(s.now) {
		if s.removes {
			s.expired = append(s.expired, append([]byte(nil), key...))
		}
		return
	}
	if s.byType && !ascii.EqualFold(e.Type().Name(), s.typ) {
		return
	}
	s.found++
	s.keys.Bulk(key)
}

// expire removes the expired keys of the last step. It looks each key up again, since the key's
// shard was unlocked meanwhile.
func (s *scanner) expire(c *command.Ctx) {
	for _, key := range s.expired {
		k := c.KS.Key(key)
		shard := keyspace.ShardOf(k.Hash)
		c.LockShard(shard)
		c.FindIn(s.db, k)
		c.UnlockShard(shard)
	}
	s.expired = s.expired[:0]
}

// header replies the next cursor, and how many keys follow.
func (s *scanner) header(w *resp.Writer) {
	var buf [40]byte
	w.Array(2)
	if s.slots != nil {
		w.Bulk(s.slots.appendCursor(buf[:0], s.cursor))
	} else {
		w.Bulk(num.AppendUint(buf[:0], s.cursor))
	}
	w.Array(s.found)
}
