package stream

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/internal/seed"
)

// askEachGroup returns the names of the groups in which an entry is pending, and the least Last, without the index.
func askEachGroup(s *Stream, id ID) (pendingIn []string, least ID) {
	least = MaxID
	groups := s.Groups()
	for at := groups.First(); at.Valid(); at.Next() {
		g := at.Group()
		if _, ok := g.Pending(id); ok {
			pendingIn = append(pendingIn, string(g.Name()))
		}
		if g.Last().Less(least) {
			least = g.Last()
		}
	}
	return pendingIn, least
}

// The index gives the answers that the groups give, while it is built, moved, dropped and built again.
func TestIndexEqualsGroups(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.Of(t), 1))
	a := mem.NewArena()
	defer a.Close()
	var s Stream
	var buf []byte
	rec := New(a, []byte("key"), 0)
	randomID := func() ID { return ID{r.Uint64N(20), r.Uint64N(20)} }
	moved, complete, partial := 0, 0, 0
	for step := range 20_000 {
		if moved == 0 {
			a.MarkSparse(100, 1<<30)
		}
		_, _, moved = object.MoveValue(a, rec, moved, 4)
		if step%2000 == 1999 { // a copy has no index
			old := rec
			rec, moved = object.Copy(a, old, []byte("key"), false, func() {}), 0
			object.Free(old)
		}
		s.Open(rec, &buf)
		n := r.IntN(2 * unindexedGroupsMax)
		name := fmt.Appendf(nil, "%s%d", strings.Repeat("g", n%3*40), n)
		g, _ := s.CreateGroup(name, randomID(), ReadUnknown)
		consumer, _ := g.CreateConsumer([]byte{byte(r.IntN(4))}, 0)
		id := randomID()
		switch op := r.IntN(100); {
		case op < 50:
			g.Give(id, consumer, 0, 1)
		case op < 60:
			g.Ack(id)
		case op < 75:
			g.SetLast(id, ReadUnknown)
		case op < 77:
			g.DeleteConsumer(consumer.Name())
		case op < 80:
			if r.IntN(40) == 0 {
				for seq := range uint64(unindexMax + 1) {
					g.Give(ID{99, seq}, consumer, 0, 1)
				}
			}
			object.Free(s.DestroyGroup(name))
		default:
			want, least := askEachGroup(&s, id)
			if s.IsPending(id) != (len(want) > 0) || s.DeliveredToAll() != least {
				t.Fatalf("step %d: %v is pending in %q, and the least Last is %v: the index differs", step, id, want, least)
			}
			if x := s.wantIndex(); x.h != 0 && x.done() == uint64(s.GroupCount()) {
				complete++
			} else {
				partial++
			}
			if op < 95 {
				continue
			}
			var have []string
			s.AckAll(id, func(g Group) { have = append(have, string(g.Name())) })
			if left, _ := askEachGroup(&s, id); !slices.Equal(have, want) || len(left) > 0 {
				t.Fatalf("step %d: %v was acknowledged in %q, want %q; still pending in %q", step, id, have, want, left)
			}
		}
	}
	if partial == 0 || complete < partial {
		t.Errorf("%d answers from the index, %d from the groups", complete, partial)
	}

	s.Open(rec, &buf)
	s.IsPending(ID{})
	blocks := 0
	object.Blocks(rec, func(h mem.Handle) { blocks += mem.BlockSize(h) })
	if int64(blocks) != a.UsedBytes() {
		t.Errorf("blocks of %d bytes, %d in use", blocks, a.UsedBytes())
	}
	for !object.FreeSome(rec, 1) {
	}
	if n := a.UsedBytes(); n != 0 {
		t.Errorf("%d bytes left", n)
	}
}
