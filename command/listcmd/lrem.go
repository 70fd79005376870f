package listcmd

import (
	"slices"

	"kvorum/command"
	"kvorum/data/ds/listpack"
	"kvorum/data/keyspace"
	"kvorum/data/object/list"
)

var lremSpec = &command.Spec{
	Name: "lrem", Since: "1.0.0", Group: "list", Complexity: "O(N+M) where N is the length of the list and M is the number of elements removed.",
	Summary: "Removes elements of a list that equal a value, from its start or from its end on.",
	Arity:   4, Flags: command.Write, Categories: command.CatList,
	Keys: []command.KeySpec{{Flags: command.RW | command.Delete, Index: 1, Step: 1}},
	Args: []command.Arg{
		{Name: "key", Type: "key", Key: 1},
		{Name: "count", Type: "integer"},
		{Name: "element", Type: "string"},
	},
	Handler: lrem,
}

func lrem(c *command.Ctx) {
	parse := c.Int
	if c.AsRedis8 && !c.Sess.Propagated() {
		parse = c.Count
	}
	limit, ok := parse(2)
	if !ok {
		return
	}
	k, e := c.Keys[0], c.Write(0)
	if !e.OK() {
		c.W.Int(0)
		return
	}
	if !isList(c, e) {
		return
	}
	l := open(c, e)
	v := listpack.Of(c.Args[3])
	n := 0
	switch {
	case l.Len() >= c.LongFrom && !l.Packed():
		e, n = removeLong(c, l, v, limit)
		if c.Leaving() {
			return
		}
	case limit >= 0:
		n = removeForward(l, v, limit)
	default:
		n = removeBackward(l, v, -limit)
	}
	if n > 0 {
		c.Dirty += n
		c.Notify(command.NotifyList, "lrem", k.Bytes)
		shrunk(c, k, e, l)
	}
	c.W.Int(int64(n))
}

// removeForward removes the first elements with the value v, at most limit of them (0: all), and
// returns their number.
func removeForward(l *list.List, v listpack.Value, limit int64) (n int) {
	var at list.Cursor
	at.Hold()
	for l.At(0, &at); at.Find(v); {
		at.Delete()
		n++
		if int64(n) == limit {
			break
		}
	}
	at.Release()
	return n
}

// removeBackward removes the last elements with the value v, at most limit of them, and returns
// their number. limit is an int64 with the sign changed: the smallest one stays negative, and means
// all.
func removeBackward(l *list.List, v listpack.Value, limit int64) (n int) {
	var at list.Cursor
	at.Hold()
	for l.At(l.Len(), &at); at.FindBack(v); {
		at.Delete()
		n++
		if int64(n) == limit {
			break
		}
	}
	at.Release()
	return n
}

// placesMax is the number of elements up to which they are removed from a long list one by one;
// more are removed by making a new list without them.
const placesMax = 1024

// removeLong removes elements from a long list, and returns the list's entry and their number. It
// first searches for them, for which the command may leave the loop; so an LREM that finds nothing
// keeps nobody else waiting.
func removeLong(c *command.Ctx, l *list.List, v listpack.Value, limit int64) (e keyspace.Entry, n int) {
	var s posSearch
	o := posOptions{back: limit < 0}
	var places []int
	first, last := l.Len(), 0
	for s.start(c, &o, l); s.next(v); {
		first, last = min(first, s.index), max(last, s.index+1)
		if n < placesMax {
			places = append(places, s.index)
		}
		n++
		if int64(n) == max(limit, -limit) {
			break
		}
	}
	if c.Leaving() || n == 0 {
		return e, n
	}
	if n > placesMax {
		if c.Long(l.Len()) { // the search was short, but the copy is not
			return e, 0
		}
		others := l.Without(v, first, last, c.Pause())
		e = c.FindAgain(c.Keys[0])
		l.Open(e.Rec, c.Packing.List, &c.Buf)
		c.Free(l.Exchange(others))
		return e, n
	}
	e = c.FindAgain(c.Keys[0])
	l.Open(e.Rec, c.Packing.List, &c.Buf)
	slices.Sort(places)
	var at list.Cursor
	for _, i := range slices.Backward(places) {
		l.At(i, &at)
		at.Delete()
	}
	return e, n
}
