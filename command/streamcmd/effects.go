package streamcmd

import (
	"strconv"

	"kvorum/command"
	"kvorum/data/object/stream"
)

// Names of commands and options that handlers feed.
var (
	xaddName           = []byte("XADD")
	xidmprecordName    = []byte("XIDMPRECORD")
	xackName           = []byte("XACK")
	xdelName           = []byte("XDEL")
	xtrimName          = []byte("XTRIM")
	maxlenName         = []byte("MAXLEN")
	minidName          = []byte("MINID")
	ackedName          = []byte("ACKED")
	xclaimName         = []byte("XCLAIM")
	xgroupName         = []byte("XGROUP")
	setidName          = []byte("SETID")
	createconsumerName = []byte("CREATECONSUMER")
	entriesreadName    = []byte("ENTRIESREAD")
	timeName           = []byte("TIME")
	retrycountName     = []byte("RETRYCOUNT")
	forceName          = []byte("FORCE")
	justidName         = []byte("JUSTID")
	lastidName         = []byte("LASTID")
	equalsSign         = []byte("=")
	zero               = []byte("0")
)

// formatSize is the size in bytes of the buffer (c.Buf2) for the numbers of one effect.
const formatSize = 4 * stream.IDSize

// scratch returns a buffer for the numbers of an effect. It is large enough not to move while they
// are written.
func scratch(c *command.Ctx) []byte {
	if cap(c.Buf2) < formatSize {
		c.Buf2 = make([]byte, formatSize)
	}
	return c.Buf2[:0]
}

// claimEffect feeds how an entry is pending now, as an XCLAIM that has the same result. id is the
// text of the entry's id, or nil.
func claimEffect(c *command.Ctx, key []byte, g stream.Group, p stream.Pending, id []byte) {
	if c.Feed == nil {
		c.NoEffect()
		return
	}
	b := scratch(c)
	if p.Released() { // the entry is no longer in the stream, and there is no consumer to name
		c.Effect(xackName, key, g.Name(), p.ID().Append(b))
		return
	}
	given := strconv.AppendInt(b, p.Time(), 10)
	b = given[len(given):]
	count := strconv.AppendInt(b, p.Count(), 10)
	b = count[len(count):]
	last := g.Last().Append(b)
	if id == nil {
		id = p.ID().Append(last[len(last):])
	}
	c.Effect(xclaimName, key, g.Name(), p.Consumer().Name(), zero, id, timeName, given, retrycountName, count,
		forceName, justidName, lastidName, last)
}

// groupEffect feeds which entry a group was given last, and how many entries it has read.
func groupEffect(c *command.Ctx, key []byte, g stream.Group) {
	if c.Feed == nil {
		c.NoEffect()
		return
	}
	b := g.Last().Append(scratch(c))
	c.Effect(xgroupName, setidName, key, g.Name(), b, entriesreadName, strconv.AppendInt(b[len(b):], g.Read(), 10))
}

// consumerEffect feeds the creation of a consumer that no other effect mentions.
func consumerEffect(c *command.Ctx, key []byte, g stream.Group, consumer stream.Consumer) {
	c.Effect(xgroupName, createconsumerName, key, g.Name(), consumer.Name())
}
