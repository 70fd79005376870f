package streamcmd

import (
	"slices"

	"kvorum/base/ascii"
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object"
	"kvorum/data/object/stream"
)

var xreadSpec = &command.Spec{
	Name: "xread", Since: "5.0.0", Group: "stream",
	Summary: "Returns the entries of streams after given ids, optionally blocking until some arrive.",
	Arity:   -4, Flags: command.Blocking | command.ReadOnly, Categories: command.CatStream,
	Keys: []command.KeySpec{{Flags: command.RO | command.Access, Keyword: "STREAMS", StartFrom: 1, LastKey: -1, Step: 1, Limit: 2}},
	Args: []command.Arg{
		{Name: "count", Type: "integer", Token: "COUNT", Optional: true},
		{Name: "milliseconds", Type: "integer", Token: "BLOCK", Optional: true},
		{Name: "streams", Type: "block", Token: "STREAMS", Args: []command.Arg{
			{Name: "key", Type: "key", Key: 1, Multiple: true},
			{Name: "id", Type: "string", Multiple: true},
		}},
	},
	GetKeys: readKeys,
	Handler: xread,
}

const (
	errTimeout         = "-ERR timeout is not an integer or out of range"
	errTimeoutNegative = "-ERR timeout is negative"
	errTimeoutRange    = "-ERR timeout is out of range"
	errGroupOption     = "-ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead."
	errNoAckOption     = "-ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead."
	errClaimOption     = "-ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead."
	errClaimNumber     = "-ERR min-idle-time is not an integer or out of range"
	errClaimNegative   = "-ERR min-idle-time must be a positive integer"
	errNewID           = "-ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option."
	errLastID          = "-ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set."
	errNoGroupOption   = "-ERR Missing GROUP option for XREADGROUP"
)

// reading is one request of XREAD or XREADGROUP.
type reading struct {
	grouped  bool // the command is XREADGROUP
	timeout  int64
	count    int64
	noAck    bool
	claims   bool  // CLAIM was given
	minIdle  int64 // its argument
	idleAt   int64 // Unix ms at which the next pending entry may be claimed, 0: none is known
	group    []byte
	consumer []byte
	from     int // number of the argument with the first key
	streams  int
	ids      idSeq // for each stream, the id after which to read
}

// noTimeout is the timeout of a request that does not block.
const noTimeout = -1

// readKeys finds the keys of XREAD and XREADGROUP.
//
// COMPAT: xread-getkeys: the word "STREAMS" may also be the name of a group, of a consumer or of a stream.
func readKeys(args [][]byte, dst []command.KeyRef) ([]command.KeyRef, bool) {
	for i := 1; i < len(args); i++ {
		switch word := args[i]; {
		case ascii.EqualFold(word, "block"), ascii.EqualFold(word, "count"), ascii.EqualFold(word, "claim"):
			i++
		case ascii.EqualFold(word, "group"):
			i += 2
		case ascii.EqualFold(word, "noack"):
		case ascii.EqualFold(word, "streams"):
			n := len(args) - i - 1
			if n == 0 || n%2 == 1 {
				return dst, false
			}
			for at := i + 1; at <= i+n/2; at++ {
				dst = append(dst, command.KeyRef{Arg: at, Flags: command.RO | command.Access})
			}
			return dst, true
		default:
			return dst, false
		}
	}
	return dst, false
}

func xread(c *command.Ctx) {
	var r reading
	if r.parse(c) && r.parseIDs(c) {
		r.serve(c)
	}
}

// parse reads the options; ok is false after the error reply.
func (r *reading) parse(c *command.Ctx) (ok bool) {
	r.timeout = noTimeout
	for i := 1; i < len(c.Args) && r.from == 0; i++ {
		more := len(c.Args) - 1 - i
		switch {
		case more > 0 && c.Is(i, "block"):
			i++
			if !r.readTimeout(c, i) {
				return false
			}
		case more > 0 && c.Is(i, "claim"):
			i++
			if !r.readMinIdle(c, i) {
				return false
			}
		case more > 0 && c.Is(i, "count"):
			i++
			if r.count, ok = c.Int(i); !ok {
				return false
			}
			r.count = max(r.count, 0)
		case more > 0 && c.Is(i, "streams"):
			if more%2 != 0 {
				r.unbalanced(c)
				return false
			}
			r.from, r.streams = i+1, more/2
		case more > 1 && c.Is(i, "group"):
			if !r.grouped {
				c.Err(errGroupOption)
				return false
			}
			r.group, r.consumer = c.Args[i+1], c.Args[i+2]
			i += 2
		case c.Is(i, "noack"):
			if !r.grouped {
				c.Err(errNoAckOption)
				return false
			}
			r.noAck = true
		default:
			c.Err(command.ErrSyntax)
			return false
		}
	}
	switch {
	case r.from == 0:
		c.Err(command.ErrSyntax)
	case r.grouped && r.group == nil:
		c.Err(errNoGroupOption)
	default:
		return true
	}
	return false
}

func (r *reading) unbalanced(c *command.Ctx) {
	name, last := "xread", "$"
	if r.grouped {
		name, last = "xreadgroup", ">"
	}
	c.Err("-ERR Unbalanced '" + name + "' list of streams: for each stream key an ID or '" + last + "' must be specified.")
}

func (r *reading) readTimeout(c *command.Ctx, i int) (ok bool) {
	switch r.timeout, ok = num.ParseInt64(c.Args[i]); {
	case !ok:
		c.Err(errTimeout)
	case r.timeout < 0:
		c.Err(errTimeoutNegative)
	case r.timeout > 0 && r.timeout+c.Now < 0:
		c.Err(errTimeoutRange)
	default:
		return true
	}
	return false
}

// entry looks stream i up, if its shard is locked; ok is false after the error reply. If a request
// has waited and the key holds another type by now, XREAD treats the key as absent and waits on;
// XREADGROUP ends with the error, since its group is gone.
func (r *reading) entry(c *command.Ctx, i int) (e keyspace.Entry, ok bool) {
	if !c.Holds(i) {
		return e, true
	}
	if r.grouped {
		e = c.ReadWrite(i)
	} else {
		e = c.Read(i)
	}
	if c.Serving && !r.grouped && e.OK() && e.Type() != object.Stream {
		return keyspace.Entry{}, true
	}
	return e, isStream(c, e)
}

// parseIDs reads the ids, and checks keys and groups; ok is false after the error reply.
func (r *reading) parseIDs(c *command.Ctx) (ok bool) {
	for i := range r.streams {
		var s stream.Stream
		e, ok := r.entry(c, i)
		if !ok {
			return false
		}
		if e.OK() {
			s.Open(e.Rec, &c.Buf)
		}
		if r.grouped && c.Holds(i) && !r.hasGroup(c, i, e.OK(), &s) {
			return false
		}
		at := r.from + r.streams + i
		var id stream.ID
		switch string(ascii.CString(c.Args[at])) {
		case "$":
			if r.grouped {
				c.Err(errLastID)
				return false
			}
			if e.OK() {
				id = s.LastID()
			}
		case "+": // read the last entry
			if r.grouped {
				c.Err(errID)
				return false
			}
			if e.OK() {
				id = beforeLast(&s)
			}
		case ">":
			if !r.grouped {
				c.Err(errNewID)
				return false
			}
			id = stream.MaxID
		default:
			if id, ok = argID(c, at); !ok {
				return false
			}
		}
		r.ids.add(id)
	}
	return true
}

// beforeLast returns the id in front of the last entry, 0-0 if there is no entry.
func beforeLast(s *stream.Stream) stream.ID {
	last := s.SeekBack(stream.MaxID)
	if !last.Valid() {
		return stream.ID{}
	}
	id, _ := last.ID().Prev()
	return id
}

// serve replies the entries that there are. If there are none, the request waits, or gets null.
func (r *reading) serve(c *command.Ctx) {
	start := len(c.W.B)
	d, n := c.W.DeferLen(), 0
	for i := range r.streams {
		e, ok := r.entry(c, i)
		if !ok || !e.OK() {
			continue
		}
		var s stream.Stream
		s.Open(e.Rec, &c.Buf)
		if r.grouped && r.serveGroup(c, i, &s) || !r.grouped && r.serveStream(c, i, &s) {
			n++
		}
		if c.Leaving() {
			return
		}
	}
	switch {
	case n == 0:
		c.W.B = c.W.B[:start]
		r.wait(c)
	case c.W.Proto == 3:
		c.W.SetDeferredMap(d, n)
	default:
		c.W.SetDeferredArray(d, n)
	}
	if r.grouped && c.EffectCount() == 0 {
		c.NoEffect() // effects tell all that is to be fed
	}
}

// wait lets the request wait if it has the option BLOCK. The handler will be called again with the
// present last ids in place of "$". Monitors and the slow log show what the client has sent.
func (r *reading) wait(c *command.Ctx) {
	if r.timeout == noTimeout {
		c.W.NullArray()
		return
	}
	until := r.timeout
	if until > 0 {
		until += c.Now
	}
	said := c.Args
	for i := range r.streams {
		if at := r.from + r.streams + i; string(ascii.CString(c.Args[at])) == "$" {
			if &c.Args[0] == &said[0] {
				c.Args = slices.Clone(said)
			}
			c.Args[at] = r.ids.at(i).Append(nil)
		}
	}
	c.Block(0, len(c.Keys), until, command.NullArray)
	c.Args = said
	if r.claims {
		c.BlockAgainAt(r.nextClaim(c.Now))
	} else if r.grouped { // all its IDs are ">", or it would not wait
		c.BlockInGroup(r.group)
	}
}

// beginStream replies the name of a stream; the caller replies the entries.
func (r *reading) beginStream(c *command.Ctx, i int) {
	if c.W.Proto != 3 {
		c.W.Array(2)
	}
	c.W.Bulk(c.Keys[i].Bytes)
}

// serveStream replies the entries of a stream behind the id of the request, and reports whether
// there are any.
func (r *reading) serveStream(c *command.Ctx, i int, s *stream.Stream) bool {
	from, ok := r.ids.at(i).Next()
	if at := s.Seek(from); !ok || !at.Valid() {
		return false
	}
	r.beginStream(c, i)
	replyRange(c, s, from, stream.MaxID, r.count, false, r.timeout == noTimeout)
	return true
}
