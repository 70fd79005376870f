package proxy

import (
	"bytes"
	"context"
	"net"
	"slices"
	"strings"

	"kvorum/base/num"
	"kvorum/proxy/backend"
	"kvorum/proxy/codis"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// A pool of the kind Codis gets its slots from Codis's dashboard. A slot that is locked, moving or offline has no place in the layout, so
// its requests are set aside, and a job serves them:
//
//	locked             the request waits for the next table
//	moving, Sync       SLOTSMGRTTAGONE has the former master hand the key over; then the request goes to the new one
//	moving, SemiAsync  SLOTSMGRT-EXEC-WRAPPER has the former master execute the request, unless the key has left
//
// The dashboard relies on one promise: when FillSlots returns, no request is under way that was sent by the former state of these slots.

// slotTable is the slots of a layout.
type slotTable struct {
	slots  []*codis.Slot // a slot that has not changed keeps its address
	places [codis.SlotCount]int16
}

// offlineSlots returns the table of a proxy that has heard nothing of the dashboard.
func offlineSlots() []*codis.Slot {
	all := make([]*codis.Slot, codis.SlotCount)
	for i := range all {
		all[i] = &codis.Slot{ID: i}
	}
	return all
}

// laySlots gives a layout a shard for each master with its replicas, and returns what its stamp is made of.
func (l *layout) laySlots(slots []*codis.Slot, serverAt func(name, address string) *server) []byte {
	l.codis = &slotTable{slots: slots}
	numbers := map[string]int{}
	shardOf := func(master string, replicas []string) int {
		name := master + " " + strings.Join(replicas, " ")
		if _, known := numbers[name]; !known {
			sh := shard{master: serverAt("", master)}
			for _, address := range replicas {
				sh.readers = append(sh.readers, serverAt("", address))
			}
			numbers[name], l.shards = len(l.shards), append(l.shards, sh)
		}
		return numbers[name]
	}
	for i, s := range slots {
		var replicas []string
		if at := slices.IndexFunc(s.Replicas, func(near []string) bool { return len(near) > 0 }); at >= 0 && l.options.ReadReplicas {
			replicas = s.Replicas[at]
		}
		place := -1
		if s.Master != "" {
			place = shardOf(s.Master, replicas)
		}
		if s.From != "" {
			shardOf(s.From, nil)
		}
		if s.Locked || s.From != "" {
			place = -1
		}
		l.codis.places[i] = int16(place)
	}
	return []byte(codis.Placement(slots))
}

// slotOf returns the state of a key's slot; nil unless the layout serves keys by Codis's slots.
func (l *layout) slotOf(key []byte) *codis.Slot {
	if l.codis == nil || l.held {
		return nil
	}
	return l.codis.slots[codis.SlotOf(key)]
}

// Slots returns the table of a proxy for Codis. Nobody may change it. Any goroutine.
func (p *Proxy) Slots() []*codis.Slot {
	pool := p.allPools()[0]
	pool.mu.Lock()
	defer pool.mu.Unlock()
	return pool.slots
}

// FillSlots replaces slots of a proxy for Codis, and waits until the requests that were sent by their former states have their replies.
// One goroutine at a time may call it.
func (p *Proxy) FillSlots(ctx context.Context, list []*codis.Slot) error {
	for _, s := range list {
		if err := s.Check(); err != nil {
			return err
		}
	}
	pool, former := p.allPools()[0], map[string]bool{}
	pool.mu.Lock()
	pool.slots = slices.Clone(pool.slots)
	for _, s := range list {
		old := pool.slots[s.ID]
		for _, address := range slices.Concat(append([][]string{{old.Master, old.From}}, old.Replicas...)...) {
			former[address] = true
		}
		pool.slots[s.ID] = s
	}
	pool.change()
	pool.mu.Unlock()
	if !pool.awaitReplies(ctx, func(address string) bool { return former[address] }) {
		return ctx.Err()
	}
	return nil
}

// attemptInSlot does what attempt does for the key of a slot of Codis, and also returns the server that has answered.
func (j *job) attemptInSlot(e *subrequest) (p *backend.Backend, reply []byte, why backend.Refusal) {
	b, s := j.loopPool, e.slot
	switch {
	case j.canceled:
		return b.group.Nobody, errGone, backend.NotRefused
	case s.Locked:
		j.pause(pauseLongest, never, b.layout)
		j.since = j.loop.now()
		return b.group.Nobody, nil, backend.Outdated
	case s.Master == "":
		return b.group.Nobody, wire.Line("-ERR handle request, slot is not ready, may be offline"), backend.NotRefused
	}
	if s.From != "" && len(e.key) > 0 && e.own == nil {
		ask := j.askFormerMaster
		p = b.backendAt(s.From)
		if s.Method == codis.Sync {
			ask = j.fetchKey
		}
		if reply, why = ask(e, p); reply != nil || why != backend.NotRefused {
			return p, reply, why
		}
	}
	p = b.backendAt(s.Master)
	reply, why = j.attempt(e, p)
	return p, reply, why
}

// pauseLongest is a number of attempts after which job.pause waits for pauseMax.
const pauseLongest = 10

// fetchKey has the former master of a slot hand the key of a subrequest over. It returns no reply if the new master has the key now.
func (j *job) fetchKey(e *subrequest, from *backend.Backend) (reply []byte, why backend.Refusal) {
	host, port, _ := net.SplitHostPort(e.slot.Master) // Slot.Check has read the address
	fetch := newSubrequest(e.key, true, append(wire.Words("SLOTSMGRTTAGONE", host, port, "3000"), e.key)...)
	fetch.slot, fetch.kind = e.slot, e.kind
	switch reply, why = j.attempt(fetch, from); {
	case why != backend.NotRefused:
		return reply, why
	case reply[0] == ':':
		return nil, backend.NotRefused
	}
	return wire.Error("handle request, bad slotsmgrt resp: " + string(wire.Text(reply))), backend.NotRefused
}

// askFormerMaster has the former master of a slot execute a subrequest of one request. It returns no reply if the key is not there.
func (j *job) askFormerMaster(e *subrequest, from *backend.Backend) (reply []byte, why backend.Refusal) {
	count, _ := num.ParseInt64(wire.Text(e.request[:bytes.IndexByte(e.request, '\n')+1])) // the proxy has written the request
	wrapped := *e
	wrapped.request = resp.AppendBulk(resp.AppendBulk(resp.AppendArrayHead(nil, int(count)+2), []byte("SLOTSMGRT-EXEC-WRAPPER")), e.key)
	wrapped.request = append(wrapped.request, e.request[bytes.IndexByte(e.request, '\n')+1:]...)
	for try := 0; ; try++ {
		if reply, why = j.attempt(&wrapped, from); why != backend.NotRefused || wire.IsError(reply) {
			return reply, why
		}
		pair := wire.Elements(reply)
		if len(pair) != 2 {
			return wire.Error("handle request, bad slotsmgrt-exec-wrapper resp: it is no pair"), backend.NotRefused
		}
		switch string(wire.Text(pair[0])) {
		case "0":
			return nil, backend.NotRefused
		case "1": // the key is on its way, and the request would change it
			j.pause(min(try, 3), never, j.loopPool.layout)
			if j.canceled {
				return errGone, backend.NotRefused
			}
		default: // the reply to the request, or why it cannot be executed
			return pair[1], backend.RefusalOf(pair[1], j.loopPool.layout.settings)
		}
	}
}
