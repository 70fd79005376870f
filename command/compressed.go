package command

import (
	"kvorum/data/keyspace"
	"kvorum/data/object"
)

// Compressed values (data/keyspace/compress.go). The lookups of a Ctx hide them from handlers:
//
//	Read, ReadKey, Peek           a temporary plain record, which lives until the handler returns; a value that is read
//	                              often is expanded for good, if there is headroom
//	Write, ReadWrite              the value is expanded for good
//	WriteKey, PeekKey,            the stored record, for commands that do not look at the value: the accessors of package
//	ReadNoTouch, FindIn, DB.Find  object fail on it if it is compressed, unless the handler calls Plain
//
// So a handler that changes a value in place must have looked it up with Write or ReadWrite, as snapshots require anyway.

const (
	// A compressed value is expanded by its third read within a period of four seconds.
	promoteReads    = 3
	promotePeriodMs = 4096
)

// MemoryPressure is what the engine knows about the memory that is left.
type MemoryPressure interface {
	// Crowded reports whether values are compressed and memory is short.
	Crowded() bool
}

// Crowded reports whether a read must not give a value a larger encoding, because keys would be evicted that fit compressed.
func (c *Ctx) Crowded() bool { return c.Pressure != nil && c.Pressure.Crowded() }

// readable returns an entry through which the value of the compressed entry e can be read.
func (c *Ctx) readable(k keyspace.Key, e keyspace.Entry) keyspace.Entry {
	if c.Sess.Flags&NoTouch != 0 || object.CountRead(e.Rec, c.Now/promotePeriodMs) < promoteReads {
		return c.Plain(e)
	}
	if c.KS.Pins.Has(k) || !c.KS.TakeHeadroom(keyspace.Saving(e.Rec)) {
		return c.Plain(e)
	}
	return c.DB.Expand(e, &c.Views.Buffer)
}

// Expand returns the entry of a key whose value is about to change in place. e may be absent, and come from any lookup.
func (c *Ctx) Expand(e keyspace.Entry) keyspace.Entry {
	if !e.OK() {
		return e
	}
	e = e.Stored()
	if !e.Compressed() {
		return e
	}
	c.Expanded += keyspace.Saving(e.Rec)
	c.Unsettled = true
	return c.DB.Expand(e, &c.Views.Buffer)
}

// Plain returns an entry through which the value of e can be read until the handler returns. e may be absent.
func (c *Ctx) Plain(e keyspace.Entry) keyspace.Entry {
	if !e.OK() || !e.Compressed() {
		return e
	}
	c.Unsettled = true
	return c.Views.Plain(c.KS, e)
}

// Lookups returns a mark for EndLookups.
func (c *Ctx) Lookups() (mark int) { return c.Views.Len() }

// EndLookups ends the life of the entries that were looked up since a mark. A handler that reads any number of keys, one after
// the other, calls it to bound the memory of temporary records.
func (c *Ctx) EndLookups(mark int) {
	if c.Views.Len() > mark {
		c.Views.Release(c.KS, mark)
	}
}
