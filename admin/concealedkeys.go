package admin

import (
	"slices"
	"strconv"

	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology/nodetable"
	"kvorum/resp"
)

// From 8.4 on, Redis answers COUNTKEYSINSLOT with 0 for a slot that it neither serves nor imports. Only DBSIZE shows that it has such
// keys, and only marking a slot as importing shows where they are. A check changes nothing, so it just learns their number.

// hidesStrays reports whether the node is such a Redis.
func (n *node) hidesStrays() (bool, error) {
	info, err := client.AskStatus(n.do, "server")
	return info.Is(nodeinfo.Redis, 8, 4), err
}

// transact executes count requests in one transaction, and returns their replies. Redis buffers its replies, so all are sent at once.
func (n *node) transact(requests []byte, count int) ([]resp.Value, error) {
	if _, err := n.do("MULTI"); err != nil {
		return nil, err
	}
	if err := n.conn.Send(requests); err != nil {
		return nil, n.failed(nil, err)
	}
	for range count {
		if _, err := n.conn.Read(); err != nil { // after an error reply EXEC fails
			return nil, n.failed(nil, err)
		}
	}
	v, err := n.do("EXEC")
	return v.Elems, err
}

// uncountedScript counts at one instant. The queue of a transaction would take megabytes, for which a full server would evict keys.
const uncountedScript = `#!lua flags=no-writes
local keys = redis.call('DBSIZE')
for slot = 0, 16383 do keys = keys - redis.call('CLUSTER', 'COUNTKEYSINSLOT', slot) end
return keys`

// probePiece is how many slots one transaction of probe has.
const probePiece = 128

// uncounted returns the number of keys that COUNTKEYSINSLOT conceals.
func (n *node) uncounted() (int64, error) {
	hides, err := n.hidesStrays()
	if !hides {
		return 0, err
	}
	v, err := n.do("EVAL", uncountedScript, "0")
	if err != nil {
		return 0, err
	}
	return v.Int, nil
}

// probe returns, by slot, the keys that COUNTKEYSINSLOT conceals of some slots. Each slot is importing only within a transaction. One
// that Redis migrates or trims by itself just now refuses that, and counts as empty.
func (n *node) probe(slots *slot.Set) (map[int]int64, error) {
	concealed, err := n.uncounted()
	if client.IsReply(err) { // the user may run no scripts
		n.countRefusal = err
		return nil, nil
	}
	if concealed == 0 {
		return nil, err
	}
	lines, err := n.view()
	own := lines.Myself()
	other := slices.IndexFunc(lines, func(l nodetable.Node) bool { return own != nil && l.ID != own.ID && l.Slots.Len() > 0 })
	if other < 0 {
		return nil, err
	}
	var asked []int
	for number := slots.Next(0); number < slot.Count; number = slots.Next(number + 1) {
		if !own.Slots.Has(number) && !isOpen(own.Importing, number) && !isOpen(own.Migrating, number) {
			asked = append(asked, number)
		}
	}
	const each = 3
	found := map[int]int64{}
	for piece := range slices.Chunk(asked, probePiece) {
		var requests []byte
		for _, number := range piece {
			text := strconv.Itoa(number)
			requests = resp.AppendCommandStrings(requests, "CLUSTER", "SETSLOT", text, "IMPORTING", lines[other].ID)
			requests = resp.AppendCommandStrings(requests, "CLUSTER", "COUNTKEYSINSLOT", text)
			requests = resp.AppendCommandStrings(requests, "CLUSTER", "SETSLOT", text, "STABLE")
		}
		replies, err := n.transact(requests, each*len(piece))
		if err != nil {
			return nil, err
		}
		for i := 0; i < len(piece) && each*i+1 < len(replies); i++ {
			if keys := replies[each*i+1].Int; keys > 0 {
				found[piece[i]] = keys
			}
		}
	}
	return found, nil
}

// checkUncounted prints which masters conceal keys, and returns errFailed if some do.
func (s *session) checkUncounted() (failed error) {
	for _, n := range s.masters() {
		keys, err := n.uncounted()
		switch {
		case client.IsReply(err):
			n.countRefusal = err
			s.warnOfCountRefusal(n)
		case err != nil:
			return err
		case keys > 0:
			s.problem("[ERR] Node %s has %d keys that clients do not see, in slots that it does not serve. "+
				"kvorum cluster fix finds their slots.", n.address(), keys)
			failed = errFailed
		}
	}
	return failed
}

// warnOfCountRefusal says, once for a node, that it has refused the search for concealed keys.
func (s *session) warnOfCountRefusal(n *node) {
	if n.countRefusal != nil && !n.warnedOfCountRefusal {
		n.warnedOfCountRefusal = true
		s.warn("*** Node %s does not tell whether it has keys in slots of other nodes: %v\n", n.address(), n.countRefusal)
	}
}
