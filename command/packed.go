package command

import "kvorum/data/ds/listpack"

// Bulks replies n entries of a listpack from position p on as bulk strings, and returns
// the position behind them.
func (c *Ctx) Bulks(lp []byte, p, n int) (next int) {
	for {
		c.W.B, p, n = listpack.AppendBulks(c.W.B, lp, p, n)
		if n == 0 {
			return p
		}
		v, after := listpack.At(lp, p)
		if v.Str != nil {
			c.W.Bulk(v.Str)
		} else {
			c.W.BulkInt(v.Int)
		}
		p = after
		n--
	}
}

// AllBulks replies all entries of a listpack as bulk strings, in steps.
func (c *Ctx) AllBulks(lp []byte) {
	for p, left := listpack.HeaderSize, listpack.Count(lp); left > 0; {
		n := c.Stride(left)
		if n == 0 {
			return
		}
		p = c.Bulks(lp, p, n)
		left -= n
	}
}

// indexesMax is the number of listpacks that one command can index.
const indexesMax = 8

// Index returns an empty index for about so many lookups in a listpack, or nil if the command does without. It is valid until the
// handler returns. A command on several values numbers them by i, from 0 on.
func (c *Ctx) Index(i, lookups int) *listpack.Index {
	if i >= len(c.indexes) {
		return nil
	}
	return c.indexes[i].For(lookups)
}
