package backup

import (
	"slices"
	"time"
)

// flushEveryMs limits the flushes of each kind that get a segment of their own. An application may send thousands.
const flushEveryMs = 1000

// cutter divides a stream into segments.
//
//	buffer   ├── whole commands ──┼── MULTI, SET ──┼── SE
//	         0                  whole            parsed
type cutter struct {
	emit    func(segment, []byte) // gets borrowed bytes
	unknown func(name []byte)     // gets each command that a restore cannot execute
	sizeMax int

	at     position // of the start of buffer
	parent string   // for the next segment
	buffer []byte
	whole  int
	parsed int

	split         splitter
	inTransaction bool
	flush         string           // the first flush behind whole
	flushedAt     map[string]int64 // when each kind last got a segment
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
		c.unknown(name)
	}
}

// endUnit is called behind a command that is in no transaction, or ends one.
func (c *cutter) endUnit() {
	if kind := c.flush; kind != "" {
		c.flush = ""
		if now := time.Now().UnixMilli(); now-c.flushedAt[kind] >= flushEveryMs {
			c.flushedAt[kind] = now
			c.cut("")
			c.whole = c.parsed
			c.cut(kind)
		}
	}
	if c.whole = c.parsed; c.whole >= c.sizeMax {
		c.cut("")
	}
}

// cut emits the whole commands, if only none.
func (c *cutter) cut(flush string) {
	end := c.at.Offset + int64(c.whole)
	c.emit(segment{c.at.ID, span{c.at.Offset, end}, time.Now().UnixMilli() + 1, c.parent, flush}, c.buffer[:c.whole])
	if rest := c.buffer[c.whole:]; cap(c.buffer) > 4*c.sizeMax { // it has had a large command
		c.buffer = slices.Clone(rest)
	} else {
		c.buffer = append(c.buffer[:0], rest...)
	}
	c.at.Offset, c.parent, c.parsed, c.whole = end, "", c.parsed-c.whole, 0
}
