package slotmove

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/data/keyspace"
	"kvorum/data/object"
	"kvorum/resp"
	"kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
	rules "kvorum/rules/slotmove"
)

// Keys of slots that another node has claimed, without a move that this server knows of. A replica that has taken
// over has them, and so has the target of a move during which this server was restarted. A node that has been given
// the slot by hand may have none, or half of them. So this node asks the new owner, key by key, and deletes only
// those that are there.

const (
	compareWithin = time.Second // how long the new owner may take to accept a connection
	compareAgain  = time.Second // pause before another attempt when the new owner does not answer
)

// compare deletes the keys of slots that the nodes which serve them have, too, and takes these slots from left.
func (cl *cleaner) compare(v *cluster.View, unsure, left *slot.Set) {
	for _, p := range v.Fallen {
		if cl.predecessors[p.ID] == nil {
			cl.predecessors[p.ID] = &predecessor{}
		}
	}
	owners := make(map[bus.ID]*slot.Set)
	for s := unsure.Next(0); s < slot.Count; s = unsure.Next(s + 1) {
		id := v.Owner(s).ID
		if owners[id] == nil {
			owners[id] = new(slot.Set)
		}
		owners[id].Add(s)
	}
	for id, slots := range owners {
		kept, err := cl.compareWith(id, slots)
		var refused *client.ReplyError
		switch {
		case errors.As(err, &refused) && !isPassing(refused.Text):
			cl.m.Log.Warningf("The keys of slots %s stay here: node %s serves these slots, but does not say whether it has the keys: %s",
				rules.Text(slots.Ranges()), id, err)
		case err != nil:
			time.AfterFunc(compareAgain, cl.kick)
			continue
		case kept > 0:
			cl.m.Log.Warningf("%d keys of slots %s stay here: node %s serves these slots, but does not have the keys. "+
				"They are either the only copies, or stale copies of keys that clients have deleted there",
				kept, rules.Text(slots.Ranges()), id)
		}
		delete(cl.predecessors, id)
		for i := range slots {
			left[i] &^= slots[i]
		}
	}
}

// compareWith deletes the keys of slots that a node has, too, and returns how many keys the node lacks.
func (cl *cleaner) compareWith(id bus.ID, slots *slot.Set) (kept int, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), compareWithin)
	defer cancel()
	to, err := cl.m.dial(ctx, id, nil)
	if err != nil {
		return 0, err
	}
	defer to.close()
	if p := cl.predecessors[id]; p != nil && !p.saved {
		if err := to.request("PING"); err != nil { // it may still be loading
			return 0, err
		}
		if !cl.saveInherited(id, p, slots) {
			return 0, errNotSaved
		}
	}
	ks := cl.m.Engine.KS
	for db := range ks.DBCount() {
		if cl.m.firstUsed(slots, ks.DB(db).SlotLen) < 0 {
			continue
		}
		lacks, err := cl.compareDatabase(to, db, slots)
		if errors.Is(err, errNotLost) {
			return 0, nil
		}
		kept += lacks
		if err != nil {
			return kept, err
		}
	}
	return kept, nil
}

// errNotLost ends a comparison when this node serves a slot again, has become a replica, or ends.
var errNotLost = errors.New("the keys are not to be deleted any more")

// compareDatabase is compareWith for one database. Calls for one connection come in the order of the databases.
func (cl *cleaner) compareDatabase(to *targetConn, db int, slots *slot.Set) (kept int, err error) {
	hasDB := true
	if db > 0 {
		if hasDB, err = to.use(db); err != nil {
			return 0, err
		}
	}
	for s := slots.Next(0); s < slot.Count; s = slots.Next(s + 1) {
		cursor := uint64(s)
		for more := true; more; more = cursor != 0 {
			var keys, there [][]byte
			if cursor, keys = cl.some(db, s, cursor); len(keys) == 0 {
				continue
			}
			if hasDB {
				if there, err = to.has(keys); err != nil {
					return kept, err
				}
			}
			kept += len(keys) - len(there)
			if cl.m.ended() || cl.serves(s) || len(there) > 0 && !cl.do(db, append([][]byte{[]byte("UNLINK")}, there...)...) {
				return kept, errNotLost
			}
		}
	}
	return kept, nil
}

// some returns about deleteAtOnce keys of a slot in a database from a cursor on, and the next cursor, 0 at the end.
func (cl *cleaner) some(db, s int, cursor uint64) (next uint64, keys [][]byte) {
	now := cl.m.Clock.NowMs()
	for next = cursor; len(keys) < deleteAtOnce; {
		next = cl.m.Engine.KS.DB(db).ScanSlots(next, s+1, func(e keyspace.Entry) {
			if !e.Expired(now) {
				keys = append(keys, append([]byte(nil), object.Key(e.Rec)...))
			}
		})
		if next == 0 {
			break
		}
	}
	return next, keys
}

// has returns the keys that the other node has.
func (l *targetConn) has(keys [][]byte) (there [][]byte, err error) {
	var out []byte
	for _, key := range keys {
		out = resp.AppendCommandStrings(out, "EXISTS", string(key))
	}
	if err := l.client.Send(out); err != nil {
		return nil, err
	}
	for _, key := range keys {
		v, err := l.client.Read()
		switch {
		case err != nil:
			return nil, err
		case v.IsError():
			return nil, refusal(string(v.Str))
		case v.Int > 0:
			there = append(there, key)
		}
	}
	return there, nil
}

// isPassing reports whether a node will soon give another answer than an error: it is loading its data, say, or has given
// the slot to a third node.
func isPassing(text string) bool {
	kind, _, _ := strings.Cut(text, " ")
	return slices.Contains([]string{"MOVED", "CLUSTERDOWN", "LOADING", "TRYAGAIN", "BUSY", "MASTERDOWN"}, kind)
}
