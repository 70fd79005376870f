package streamcmd

import (
	"strconv"

	"kvorum/base/ascii"
	"kvorum/base/capability"
	"kvorum/command"
	"kvorum/data/object/stream"
)

const (
	errTwoStrategies = "-ERR syntax error, MAXLEN and MINID options at the same time are not compatible"
	errMaxlen        = "-ERR The MAXLEN argument must be >= 0."
	errLimit         = "-ERR The LIMIT argument must be >= 0."
	errLimitAlone    = "-ERR syntax error, LIMIT cannot be used without specifying a trimming strategy"
	errLimitExact    = "-ERR syntax error, LIMIT cannot be used without the special ~ option"
	errNoStrategy    = "-ERR syntax error, XTRIM must be called with a trimming strategy"
)

// options are the options of XADD and XTRIM.
type options struct {
	trim       stream.Trimming
	given      bool // MAXLEN or MINID was given
	at         int  // number of the argument with the length or the id to trim to
	limit      int64
	limitGiven bool
	refs       references

	// Options that only XADD has:
	request  request
	noCreate bool
	idAt     int // number of the argument with the new entry's id
	id       stream.ID
	autoID   bool // the server chooses the id
	autoSeq  bool // the server chooses the seq of the id
}

// parse reads the options of XTRIM, or of XADD up to the id; ok is false after the
// error reply.
func (o *options) parse(c *command.Ctx, add bool) (ok bool) {
	i := 2
	for ; i < len(c.Args); i++ {
		more := len(c.Args) - 1 - i
		switch {
		case add && string(c.Args[i]) == "*":
			o.autoID = true
		case more > 0 && (c.Is(i, "maxlen") || c.Is(i, "minid")):
			if i, ok = o.strategy(c, i); !ok {
				return false
			}
			continue
		case more > 0 && c.Is(i, "limit"):
			i++
			if !o.readLimit(c, i) {
				return false
			}
			continue
		case o.refs == refsDefault && referencesAt(c, i) != refsDefault:
			o.refs = referencesAt(c, i)
			continue
		case add && c.Is(i, "nomkstream"):
			o.noCreate = true
			continue
		case add && (more > 0 && c.Is(i, "idmpauto") || more > 1 && c.Is(i, "idmp")):
			i, ok = o.request.parse(c, i)
			if !ok {
				return false
			}
			continue
		case add:
			if o.id, o.autoSeq, ok = parseAutoID(c.Args[i], 0); !ok {
				c.Err(errID)
				return false
			}
			if o.request.producer != nil && c.Sess.Flags&command.Internal == 0 {
				c.Err(errProducerID)
				return false
			}
		default:
			c.Err(command.ErrSyntax)
			return false
		}
		break
	}
	o.idAt = i
	return o.check(c, add)
}

// strategy reads MAXLEN or MINID at argument i, and returns the number of its last argument.
func (o *options) strategy(c *command.Ctx, i int) (last int, ok bool) {
	if o.given {
		c.Err(errTwoStrategies)
		return i, false
	}
	o.given, o.trim.ByID = true, c.Is(i, "minid")
	i++
	if next := ascii.CString(c.Args[i]); i+1 < len(c.Args) && len(next) == 1 && (next[0] == '~' || next[0] == '=') {
		o.trim.Approx = next[0] == '~'
		i++
	}
	o.at = i
	if o.trim.ByID {
		o.trim.MinID, ok = argID(c, i)
		return i, ok
	}
	n, ok := c.Int(i)
	if ok && n < 0 {
		c.Err(errMaxlen)
		return i, false
	}
	o.trim.MaxLen = uint64(n)
	return i, ok
}

func (o *options) readLimit(c *command.Ctx, i int) (ok bool) {
	if o.limit, ok = c.Int(i); !ok {
		return false
	}
	if o.limit < 0 {
		c.Err(errLimit)
		return false
	}
	o.limitGiven = true
	return true
}

// The default limits of approximate trimming: at most the entries of limitNodes nodes are removed.
const (
	limitNodes   = 100
	limitDefault = 10_000
	limitMax     = 1_000_000
)

// check checks whether the options can be used together, and sets the limit.
func (o *options) check(c *command.Ctx, add bool) (ok bool) {
	switch {
	case o.limit != 0 && !o.given:
		c.Err(errLimitAlone)
		return false
	case !add && !o.given:
		c.Err(errNoStrategy)
		return false
	case o.refs == refsNone && c.RefusesNewer("ACKED", capability.StreamReferences):
		return false
	case c.Sess.Flags&command.Internal != 0:
		return true // for a master or an AOF any options are right
	case o.limitGiven && !o.trim.Approx:
		c.Err(errLimitExact)
		return false
	case o.limitGiven:
		o.trim.Limit = int(o.limit)
	case o.trim.Approx:
		o.trim.Limit = limitNodes * c.Packing.Stream.Entries
		if o.trim.Limit <= 0 {
			o.trim.Limit = limitDefault
		}
		o.trim.Limit = min(o.trim.Limit, limitMax)
	}
	return true
}

// rewritten feeds the request with the result of approximate trimming in place of its options, and
// with the id that was chosen for a new entry (id; nil if the request named it).
func (o *options) rewritten(c *command.Ctx, s *stream.Stream, id []byte) {
	if c.Feed == nil {
		c.NoEffect()
		return
	}
	var sign, threshold []byte
	if o.trim.Approx {
		sign, threshold = c.Args[o.at-1], c.Args[o.at]
		b := scratch(c)
		if o.trim.ByID {
			b = edge(s).Append(b)
		} else {
			b = strconv.AppendUint(b, s.Len(), 10)
		}
		c.Args[o.at-1], c.Args[o.at] = equalsSign, b
	}
	var asked []byte
	if id != nil {
		asked, c.Args[o.idAt] = c.Args[o.idAt], id
	}
	c.Effect(c.Args...)
	if id != nil {
		c.Args[o.idAt] = asked
	}
	if o.trim.Approx {
		c.Args[o.at-1], c.Args[o.at] = sign, threshold
	}
}

// edge returns the id at which the first node of a stream begins, even if that entry was deleted.
func edge(s *stream.Stream) stream.ID {
	if c := s.Nodes(stream.ID{}); c.Valid() {
		id, _ := c.Node()
		return id
	}
	return stream.MaxID
}
