package streamcmd

import (
	"strconv"

	"kvorum/command"
	"kvorum/data/object/stream"
)

// references says what the removal of an entry means for the groups of the stream.
type references uint8

const (
	refsDefault references = iota // the request names no choice: works like refsKeep
	refsKeep                      // the entry stays pending in its groups
	refsDrop                      // the entry is pending no more
	refsNone                      // an entry stays in the stream while a group has it to read or to acknowledge
)

// referencesAt returns the choice that argument i names, refsDefault if it is another word.
func referencesAt(c *command.Ctx, i int) references {
	switch {
	case c.Is(i, "keepref"):
		return refsKeep
	case c.Is(i, "delref"):
		return refsDrop
	case c.Is(i, "acked"):
		return refsNone
	}
	return refsDefault
}

// isNeeded reports whether a group was not given the entry yet or has not acknowledged it.
func isNeeded(s *stream.Stream, id stream.ID) bool {
	return s.DeliveredToAll().Less(id) || s.IsPending(id)
}

// unlink makes an entry pending in no group, feeds that, and returns in how many groups it was.
func unlink(c *command.Ctx, s *stream.Stream, id stream.ID) (n int) {
	s.AckAll(id, func(g stream.Group) {
		n++
		c.Effect(xackName, c.Keys[0].Bytes, g.Name(), id.Append(scratch(c)))
	})
	return n
}

// trimInEffects trims a stream, feeds the result with commands that older servers understand, and
// returns the number of removed entries.
func (o *options) trimInEffects(c *command.Ctx, s *stream.Stream) (removed int) {
	switch o.refs {
	case refsNone:
		return trimAcked(c, s, o.trim)
	case refsDrop:
		unlinked := 0
		removed = s.TrimChosen(o.trim, stream.MaxID, func(id stream.ID) bool {
			unlinked += unlink(c, s, id)
			return true
		})
		if unlinked > 0 {
			recount(c, c.Keys[0], s)
		}
	default:
		removed = s.Trim(o.trim)
	}
	if removed > 0 {
		lengthEffect(c, s.Len())
	}
	return removed
}

// trimAcked is trimInEffects for the option ACKED.
func trimAcked(c *command.Ctx, s *stream.Stream, t stream.Trimming) (removed int) {
	until := s.DeliveredToAll()
	var holes []stream.ID // removed entries after one that stays
	stays := false
	removed = s.TrimChosen(t, until, func(id stream.ID) bool {
		if until.Less(id) || s.IsPending(id) {
			stays = true
			return false
		}
		if stays && c.Feed != nil {
			holes = append(holes, id)
		}
		return true
	})
	if removed > len(holes) {
		lengthEffect(c, s.Len()+uint64(len(holes)))
	}
	if len(holes) > 0 {
		holesEffect(c, holes)
	}
	return removed
}

// lengthEffect feeds that the stream was trimmed to a length.
func lengthEffect(c *command.Ctx, length uint64) {
	c.Effect(xtrimName, c.Keys[0].Bytes, maxlenName, strconv.AppendUint(scratch(c), length, 10))
}

// holesEffect feeds that ACKED has removed entries between others. No older command does just that,
// since XDEL also raises max-deleted-entry-id. So both are fed: a server that knows ACKED finds
// nothing left for XDEL, and an older one rejects the first command and gets the same entries.
//
// COMPAT: newer-streams: Redis feeds the request.
func holesEffect(c *command.Ctx, holes []stream.ID) {
	key := c.Keys[0].Bytes
	end, _ := holes[len(holes)-1].Next()
	c.Effect(xtrimName, key, minidName, end.Append(scratch(c)), ackedName)
	c.Words = append(c.Words[:0], xdelName, key)
	for _, id := range holes {
		c.Words = append(c.Words, id.Append(nil))
	}
	c.Effect(c.Words...)
}
