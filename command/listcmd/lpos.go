package listcmd

import (
	"math"

	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/ds/listpack"
	"kvorum/data/object/list"
)

var lposSpec = &command.Spec{
	Name: "lpos", Since: "6.0.6", Group: "list", Complexity: "O(N) where N is the number of elements in the list, for the average case. When searching for elements near the head or the tail of the list, or when the MAXLEN option is provided, the command may run in constant time.",
	Summary: "Finds the indexes of elements of a list that equal a value.",
	Arity:   -3, Flags: command.ReadOnly, Categories: command.CatList,
	Keys: []command.KeySpec{{Flags: command.RO | command.Access, Index: 1, Step: 1}},
	Args: []command.Arg{
		{Name: "key", Type: "key", Key: 1},
		{Name: "element", Type: "string"},
		{Name: "rank", Type: "integer", Token: "RANK", Optional: true},
		{Name: "num-matches", Type: "integer", Token: "COUNT", Optional: true},
		{Name: "len", Type: "integer", Token: "MAXLEN", Optional: true},
	},
	Handler: lpos,
}

const (
	errRank      = "-ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list"
	errRankRange = "-ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807"
	errPosCount  = "-ERR COUNT can't be negative"
	errMaxLen    = "-ERR MAXLEN can't be negative"
)

// posOptions is what the options of LPOS say.
type posOptions struct {
	rank    int64 // which match is wanted first; 1 or more
	back    bool  // search from the end of the list
	counted bool
	count   int64 // 0: all
	maxLen  int64 // how many elements to look at; 0: all
}

// parse reads the options; ok is false after the error reply.
func (o *posOptions) parse(c *command.Ctx) (ok bool) {
	o.rank = 1
	for i := 3; i < len(c.Args); i += 2 {
		more := i+1 < len(c.Args)
		switch {
		case more && c.Is(i, "rank"):
			ok = o.parseRank(c, i+1)
		case more && c.Is(i, "count"):
			o.count, ok = c.IntFrom(i+1, 0, errPosCount)
			o.counted = true
		case more && c.Is(i, "maxlen"):
			o.maxLen, ok = c.IntFrom(i+1, 0, errMaxLen)
		default:
			c.Err(command.ErrSyntax)
			return false
		}
		if !ok {
			return false
		}
	}
	return true
}

func (o *posOptions) parseRank(c *command.Ctx, i int) (ok bool) {
	rank, ok := num.ParseInt64(c.Args[i])
	switch {
	case !ok:
		c.Err(command.ErrNotInt)
	case rank == math.MinInt64:
		c.Err(errRankRange)
	case rank == 0:
		c.Err(errRank)
	default:
		o.back = rank < 0
		o.rank = max(rank, -rank)
		return true
	}
	return false
}

func lpos(c *command.Ctx) {
	var o posOptions
	if !o.parse(c) {
		return
	}
	e := c.Read(0)
	if !isList(c, e) {
		return
	}
	if !e.OK() {
		if o.counted {
			c.W.Array(0)
		} else {
			c.W.Null()
		}
		return
	}
	l := open(c, e)
	v := listpack.Of(c.Args[2])
	if o.counted {
		o.all(c, l, v)
	} else if index := o.first(c, l, v); index >= 0 {
		c.W.Int(int64(index))
	} else {
		c.W.Null()
	}
}

// first returns the index of the match wanted, -1 if there is none.
func (o *posOptions) first(c *command.Ctx, l *list.List, v listpack.Value) int {
	var s posSearch
	for s.start(c, o, l); s.next(v); {
		if s.matches == o.rank {
			return s.index
		}
	}
	return -1
}

// all replies the indexes of all matches that are wanted.
func (o *posOptions) all(c *command.Ctx, l *list.List, v listpack.Value) {
	head := c.W.DeferLen()
	n := 0
	var s posSearch
	for s.start(c, o, l); s.next(v); {
		if s.matches < o.rank {
			continue
		}
		c.W.Int(int64(s.index))
		n++
		if int64(n) == o.count {
			break
		}
	}
	c.W.SetDeferredArray(head, n)
}

// posSearch walks over the elements that are equal to a value. How many elements it has to look at
// shows only on the way: if they are many, the command leaves the loop.
type posSearch struct {
	c       *command.Ctx
	at      list.Cursor
	back    bool
	effort  int // the work so far, in the unit of Ctx.Long
	stride  int // elements that may be looked at before the next Ctx.Stride
	left    int // elements that may still be looked at
	matches int64
	index   int // index in the list of the last element looked at
}

func (s *posSearch) start(c *command.Ctx, o *posOptions, l *list.List) {
	n := l.Len()
	s.c = c
	s.back, s.left = o.back, n
	if o.maxLen > 0 {
		s.left = int(min(o.maxLen, int64(n)))
	}
	s.index = -1
	if s.back {
		s.index = n
	}
	l.At(max(s.index, 0), &s.at)
}

// next goes to the next match and reports whether there is one.
func (s *posSearch) next(v listpack.Value) bool {
	for s.left > 0 {
		if s.stride == 0 {
			s.stride = s.c.Stride(s.left)
			if s.stride == 0 {
				return false
			}
		}
		examined, found := s.advance(v)
		s.left -= examined
		s.stride -= examined
		if s.leaves(examined) {
			return false
		}
		if found {
			s.matches++
			return true
		}
	}
	return false
}

// advance looks at elements up to the next match, the end of their node or the end of the stride.
func (s *posSearch) advance(v listpack.Value) (examined int, found bool) {
	if s.back {
		examined, found = s.at.FindBackInNode(v, s.stride)
		s.index -= examined
		return examined, found
	}
	examined, found = s.at.FindInNode(v, s.stride)
	s.index += examined
	if found {
		s.at.Next()
	}
	return examined, found
}

// comparedPerStep is how many elements of a node are compared in the time in which other commands reply one.
const comparedPerStep = 8

// leaves counts the work of one advance, and reports whether the command leaves the loop now.
func (s *posSearch) leaves(examined int) bool {
	wasShort := s.effort < s.c.LongFrom
	if s.c.Packing.List.Depth > 0 { // decompression takes the time
		s.effort += examined
	} else {
		s.effort += (examined + comparedPerStep - 1) / comparedPerStep
	}
	return wasShort && s.c.Long(s.effort)
}
