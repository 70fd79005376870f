package backup

import (
	"slices"
	"time"
)

// An application may send thousands of flushes. So many of each kind in a row get a segment each, and then one per flushEveryMs. The others are in
// segments of the kind manyFlushes, which begin with one.
const (
	flushBurst   = 64
	flushEveryMs = 1000
)

// cutter divides a stream into segments.
//
//	buffer   ├── whole commands ──┼── MULTI, SET ──┼── SE
//	         0                  whole            parsed
type cutter struct {
	emit    func(segment, []byte) // gets borrowed bytes
	unknown func(name []byte)     // gets each command that a restore cannot execute
	flawed  func(flaw)            // gets the span of such commands before their segment is emitted
	sizeMax int

	at     position // of the start of buffer
	parent string   // for the next segment
	buffer []byte
	whole  int
	parsed int

	split         splitter
	inTransaction bool
	unitUnknown   bool     // there is an unknown command behind whole
	unknownSpan   span     // from the first to the last one before whole
	flush         string   // the flush behind whole
	begins        string   // kind of the present segment, if it begins with a flush
	budgetAt      [2]int64 // for FLUSHDB and FLUSHALL: until when those with segments of their own have used their allowance
	cutAt         int64    // time of the last segment
}

// received returns the position of the last byte that has come.
func (c *cutter) received() position { return position{c.at.ID, c.at.Offset + int64(len(c.buffer))} }

// add takes the next bytes of the stream.
func (c *cutter) add(data []byte) error {
	c.buffer = append(c.buffer, data...)
	for {
		size, args, err := c.split.next(c.buffer[c.parsed:])
		if err != nil {
			return err
		}
		c.parsed += size
		if args != nil {
			c.note(args)
		}
		if !c.inTransaction {
			c.endUnit()
		}
		if args == nil {
			return nil
		}
	}
}

func (c *cutter) note(args [][]byte) {
	switch name := args[0]; {
	case is(name, "multi"):
		c.inTransaction = true
	case is(name, "exec"):
		c.inTransaction = false
	case is(name, "flushall"):
		c.flush = "flushall"
	case is(name, "flushdb") && c.flush == "":
		c.flush = "flushdb"
	case !isKnown(args):
		c.unitUnknown = true
		c.unknown(name)
	}
}

// endUnit is called behind a command that is in no transaction, or ends one.
func (c *cutter) endUnit() {
	kind, now := c.flush, time.Now().UnixMilli()
	budgetAt := &c.budgetAt[0]
	if kind == "flushall" {
		budgetAt = &c.budgetAt[1]
	}
	own := kind != "" && *budgetAt < now+flushBurst*flushEveryMs
	switch {
	case own:
		c.cut()
		c.begins, *budgetAt = kind, max(*budgetAt, now)+flushEveryMs
	case kind != "" && c.begins == "":
		c.cut()
		c.begins = manyFlushes
	}
	if c.unitUnknown {
		c.unknownSpan = c.unknownSpan.extend(span{c.at.Offset + int64(c.whole), c.at.Offset + int64(c.parsed)})
	}
	c.whole, c.flush, c.unitUnknown = c.parsed, "", false
	if own || c.whole >= c.sizeMax {
		c.cut()
	}
}

// cut emits the whole commands, if only none. No two segments have the same time, by which the operator chooses among flushes.
func (c *cutter) cut() {
	end := c.at.Offset + int64(c.whole)
	c.cutAt = max(time.Now().UnixMilli(), c.cutAt) + 1
	if c.unknownSpan != (span{}) {
		c.flawed(flaw{c.at.ID, c.unknownSpan, c.cutAt})
		c.unknownSpan = span{}
	}
	c.emit(segment{c.at.ID, span{c.at.Offset, end}, c.cutAt, c.parent, c.begins}, c.buffer[:c.whole])
	if rest := c.buffer[c.whole:]; cap(c.buffer) > 4*c.sizeMax { // it has had a large command
		c.buffer = slices.Clone(rest)
	} else {
		c.buffer = append(c.buffer[:0], rest...)
	}
	c.at.Offset, c.parent, c.begins, c.parsed, c.whole = end, "", "", c.parsed-c.whole, 0
}
