package command

import (
	"kvorum/base/glob"
	"kvorum/base/num"
	"kvorum/data/ds/listpack"
	"kvorum/resp"
)

// ElementScan is a SCAN over the elements of one value: HSCAN, SSCAN, ZSCAN.
//
// The handler calls Begin, looks the value up, calls Options (or Absent, if there is no value: the
// options are then not even read), walks while More returns true, and calls Reply.
type ElementScan struct {
	Cursor uint64
	Found  resp.Writer // the elements found so far, encoded, in the buffer of the context

	OnlyNames string // the command's option for names without values, "novalues" or "noscores"; "": it has none
	NoValues  bool   // this option was given

	ctx     *Ctx
	pattern []byte // nil: all
	count   int64  // elements asked for
	seen    int64  // elements looked at so far
	steps   int64  // steps that may still be made
	replies int    // number of replies in Found
}

// ElementScanComplexity is the complexity of HSCAN, SSCAN and ZSCAN.
const ElementScanComplexity = "O(1) for every call. O(N) for a complete iteration, including enough command calls for the cursor to return back to 0. N is the number of elements inside the collection."

// ElementScanArgs describes the arguments of HSCAN, SSCAN and ZSCAN.
var ElementScanArgs = []Arg{
	{Name: "key", Type: "key", Key: 1},
	{Name: "cursor", Type: "integer"},
	{Name: "pattern", Type: "pattern", Token: "MATCH", Optional: true},
	{Name: "count", Type: "integer", Token: "COUNT", Optional: true},
}

const (
	scanCount = 10 // elements asked for unless COUNT says otherwise
	// scanEffort is how many steps are made for each element asked for, so that a
	// call ends soon in a table of empty buckets.
	scanEffort    = 10
	scanEffortMax = 1 << 40 // far below the counts whose products overflow
)

// Begin reads the cursor in argument 2; ok is false after the error reply.
func (s *ElementScan) Begin(c *Ctx) (ok bool) {
	s.ctx = c
	s.Cursor, ok = c.Cursor(2)
	return ok
}

// Cursor returns argument i as a cursor of the SCAN family; ok is false after the error reply.
func (c *Ctx) Cursor(i int) (cursor uint64, ok bool) {
	text := c.Args[i]
	cursor, ok = num.ParseCursor(text)
	if !ok || c.AsRedis8 && (len(text) == 0 || text[0] == '-' && cursor != 0) {
		c.Err("-ERR invalid cursor")
		return 0, false
	}
	return cursor, true
}

// scanEnded begins a reply with the cursor 0.
const scanEnded = "*2\r\n$1\r\n0\r\n"

// Absent replies to a scan of a key that does not exist.
func (s *ElementScan) Absent() {
	s.ctx.W.RawString(scanEnded + "*0\r\n")
}

// Options reads the options from argument 3 on; ok is false after the error reply.
func (s *ElementScan) Options() (ok bool) {
	c := s.ctx
	s.count = scanCount
	for i := 3; i < len(c.Args); i += 2 {
		more := i+1 < len(c.Args)
		switch {
		case s.OnlyNames != "" && c.Is(i, s.OnlyNames):
			s.NoValues = true
			i-- // nothing follows the word
		case more && c.Is(i, "count"):
			if s.count, ok = c.Int(i + 1); !ok {
				return false
			}
			if s.count < 1 {
				c.Err(ErrSyntax)
				return false
			}
		case more && c.Is(i, "match"):
			s.pattern = c.Args[i+1]
			if string(s.pattern) == "*" {
				s.pattern = nil
			}
		default:
			c.Err(ErrSyntax)
			return false
		}
	}
	s.steps = min(s.count, scanEffortMax) * scanEffort
	s.Found = resp.Writer{B: c.Buf[:0], Proto: c.W.Proto, Digits17: c.W.Digits17}
	return true
}

// Long reports whether the scan leaves the loop, since it is to look at many of the value's n
// elements. The handler then returns.
func (s *ElementScan) Long(n int) bool { return s.ctx.Long(int(min(s.count, int64(n)))) }

// Wants counts an element, and reports whether it matches. If it does, the caller appends the
// element to Found, as that many replies.
func (s *ElementScan) Wants(name []byte, replies int) bool {
	s.seen++
	if s.pattern != nil && !glob.Match(s.pattern, name) {
		return false
	}
	s.replies += replies
	return true
}

// More reports, after each step, whether to make another one.
func (s *ElementScan) More() bool {
	s.steps--
	return s.Cursor != 0 && s.steps >= 0 && s.seen < s.count && s.ctx.Step()
}

// ReplyPacked replies a whole listpack in place of the walk and Reply, unless options filter it. It reports whether it did.
func (s *ElementScan) ReplyPacked(lp []byte) bool {
	if s.pattern != nil || s.NoValues {
		return false
	}
	s.ctx.W.RawString(scanEnded)
	s.ctx.W.Array(listpack.Count(lp))
	s.ctx.AllBulks(lp)
	return true
}

// Reply replies what was found.
func (s *ElementScan) Reply() {
	w := s.ctx.W
	var buf [24]byte
	w.Array(2)
	w.Bulk(num.AppendUint(buf[:0], s.Cursor))
	w.Array(s.replies)
	s.ctx.Raw(s.Found.B)
	s.ctx.Buf = s.Found.B
}
