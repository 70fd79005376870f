package list

import (
	"math"

	"kvorum/data/ds/listpack"
)

// Searches run over the listpack of one node at a time. The values must come from [listpack.Of].

// Find moves the cursor to the next entry that has the value v; this may be the present entry.
// If there is none, the cursor moves after the last entry and Find returns false.
func (c *Cursor) Find(v listpack.Value) (found bool) {
	for !found && c.Valid() {
		_, found = c.FindInNode(v, math.MaxInt)
	}
	return found
}

// FindBack moves the cursor to the nearest entry before it that has the value v. If there is none, the cursor moves to the first
// entry and FindBack returns false.
func (c *Cursor) FindBack(v listpack.Value) bool {
	for {
		if examined, found := c.FindBackInNode(v, math.MaxInt); found || examined == 0 {
			return found
		}
	}
}

// FindInNode is a part of Find: it looks at up to limit entries of one node, and returns at how many. If none has the value, the
// cursor is after them. It must be on an entry before.
func (c *Cursor) FindInNode(v listpack.Value, limit int) (examined int, found bool) {
	lp, p, n := c.Run()
	n = min(n, limit)
	p, passed := listpack.SkipOthers(lp, p, v, n)
	c.Skip(p, passed)
	return min(passed+1, n), passed < n
}

// FindBackInNode is a part of FindBack: it looks at up to limit entries of one node, and returns at how many. The cursor is on the
// one that it looked at last.
func (c *Cursor) FindBackInNode(v listpack.Value, limit int) (examined int, found bool) {
	if !c.enterBack() {
		return 0, false
	}
	c.p, examined, found = listpack.FindBack(c.lp, c.p, v, min(c.step, limit))
	c.step -= examined
	return examined, found
}
