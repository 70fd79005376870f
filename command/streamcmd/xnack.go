package streamcmd

import (
	"math"

	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/object/stream"
)

var xnackSpec = &command.Spec{
	Name: "xnack", Since: "8.8.0", Group: "stream",
	Complexity: "O(1) for each message ID processed.",
	Summary:    "Gives pending entries back to their consumer group, so that any consumer can claim them at once.",
	Arity:      -7, Flags: command.Write | command.Fast, Categories: command.CatStream,
	Keys: []command.KeySpec{{Flags: command.RW | command.Update, Index: 1, Step: 1}},
	Args: []command.Arg{
		argKey,
		argGroup,
		{Name: "mode", Type: "oneof", Args: []command.Arg{
			{Name: "silent", Type: "pure-token", Token: "SILENT"},
			{Name: "fail", Type: "pure-token", Token: "FAIL"},
			{Name: "fatal", Type: "pure-token", Token: "FATAL"},
		}},
		argIDs,
		{Name: "count", Type: "integer", Token: "RETRYCOUNT", Optional: true},
		{Name: "force", Type: "pure-token", Token: "FORCE", Optional: true},
	},
	Handler: xnack,
}

const (
	errNackMode    = "-ERR mode must be SILENT, FAIL, or FATAL"
	errNackNumber  = "-ERR numids must be a positive integer"
	errNackCount   = "-ERR number of IDs doesn't match numids"
	errNackRetries = "-ERR Invalid RETRYCOUNT value, must be >= 0"
	errNackNoIDs   = "-ERR syntax error, expected IDS keyword"
)

// releasing is one request of XNACK.
type releasing struct {
	undo     bool  // the last delivery of the entries does not count
	retries  int64 // number of deliveries that the entries get; -1: they keep theirs
	forces   int   // number of FORCE options
	restores bool  // see restoresPending
	ids      idSeq
}

func xnack(c *command.Ctx) {
	e := c.Write(0)
	if !isStream(c, e) {
		return
	}
	var s stream.Stream
	g, found := groupIn(c, e, c.Args[2], &s)
	if !found {
		noGroup(c, c.Args[1], c.Args[2])
		return
	}
	r := releasing{retries: -1}
	if !r.parse(c) {
		return
	}
	r.restores = restoresPending(c, r.forces, r.ids.n)
	n := 0
	for i := range r.ids.n {
		if r.release(&s, g, r.ids.at(i)) {
			n++
		}
	}
	if n > 0 {
		c.Dirty += n
		c.DB.CountStream(c.Keys[0], e.Rec)
		c.DB.Signal(c.Keys[0]) // for clients that wait with CLAIM
	}
	c.W.Int(int64(n))
}

// parse reads the arguments behind the group; ok is false after the error reply.
func (r *releasing) parse(c *command.Ctx) (ok bool) {
	switch {
	case c.Is(3, "silent"):
		r.undo = true
	case c.Is(3, "fatal"):
		r.retries = math.MaxInt64
	case !c.Is(3, "fail"):
		c.Err(errNackMode)
		return false
	}
	from, end := 0, 0
	for i := 4; i < len(c.Args); i++ {
		more := i+1 < len(c.Args)
		switch {
		case more && c.Is(i, "ids"):
			n, ok := num.ParseInt64(c.Args[i+1])
			if !ok || n < 1 || n > math.MaxInt32 {
				c.Err(errNackNumber)
				return false
			}
			from, end = i+2, i+2+int(n)
			if end > len(c.Args) {
				c.Err(errNackCount)
				return false
			}
			i = end - 1
		case more && c.Is(i, "retrycount"):
			i++
			r.retries, ok = c.Int(i)
			if !ok {
				return false
			}
			if r.retries < 0 {
				c.Err(errNackRetries)
				return false
			}
		case c.Is(i, "force"):
			r.forces++
		default:
			c.Err("-ERR Unrecognized XNACK option '" + command.Text(c.Args[i]) + "'")
			return false
		}
	}
	if from == 0 {
		c.Err(errNackNoIDs)
		return false
	}
	return r.ids.read(c, from, end)
}

// release releases one entry, and reports whether it did.
func (r *releasing) release(s *stream.Stream, g stream.Group, id stream.ID) bool {
	p, pending := g.Pending(id)
	if !pending {
		if r.forces == 0 || (!r.restores && !s.Has(id)) {
			return false
		}
		p, _ = g.AddUnassigned(id, 0, 0)
	}
	count := p.Count()
	switch {
	case r.retries >= 0:
		count = r.retries
	case r.undo && count > 0:
		count--
	}
	g.Release(p, count)
	return true
}
