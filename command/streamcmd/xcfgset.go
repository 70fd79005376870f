package streamcmd

import (
	"cmp"
	"strconv"

	"kvorum/command"
	"kvorum/data/object/stream"
)

var xcfgsetSpec = &command.Spec{
	Name: "xcfgset", Since: "8.6.0", Group: "stream",
	Complexity: "O(1)",
	Summary:    "Sets how long a stream remembers the requests of idempotent producers, and how many.",
	Arity:      -2, Flags: command.Write | command.Fast, Categories: command.CatStream,
	Keys: []command.KeySpec{{Flags: command.RW | command.Update, Index: 1, Step: 1}},
	Args: []command.Arg{
		argKey,
		{Name: "idmp-duration", Type: "integer", Token: "IDMP-DURATION", Optional: true},
		{Name: "idmp-maxsize", Type: "integer", Token: "IDMP-MAXSIZE", Optional: true},
	},
	Handler: xcfgset,
}

const errNoSetting = "-ERR At least one parameter must be specified"

func xcfgset(c *command.Ctx) {
	var s stream.Stream
	if !openExisting(c, c.Write(0), &s) {
		return
	}
	var r stream.Retention
	for i := 2; i < len(c.Args); i += 2 {
		ok := false
		switch more := i+1 < len(c.Args); {
		case more && c.Is(i, "idmp-duration"):
			ok = readSetting(c, i+1, &r.Seconds, "IDMP-DURATION", stream.RetentionSecondsMax, "seconds")
		case more && c.Is(i, "idmp-maxsize"):
			ok = readSetting(c, i+1, &r.Size, "IDMP-MAXSIZE", stream.RetentionSizeMax, "entries")
		default:
			c.Err(command.ErrSyntax)
		}
		if !ok {
			return
		}
	}
	if r == (stream.Retention{}) {
		c.Err(errNoSetting)
		return
	}
	p := producersOf(c, &s)
	old := p.Retention()
	r = stream.Retention{Seconds: cmp.Or(r.Seconds, old.Seconds), Size: cmp.Or(r.Size, old.Size)}
	if r != old {
		c.KS.Discard(p.Reset(r))
		c.Dirty++
	}
	c.DB.CountStream(c.Keys[0], s.Record())
	c.W.OK()
}

// readSetting reads argument i, a number from 1 to limit, into to, which must still be 0; ok is false
// after the error reply.
func readSetting(c *command.Ctx, i int, to *int64, name string, limit int64, unit string) (ok bool) {
	if *to != 0 {
		c.Err("-ERR " + name + " specified multiple times")
		return false
	}
	*to, ok = c.Int(i)
	if !ok {
		return false
	}
	if *to < 1 || *to > limit {
		c.Err("-ERR " + name + " must be between 1 and " + strconv.FormatInt(limit, 10) + " " + unit)
		return false
	}
	return true
}
