package proxy

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/base/hist"
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/proxy/backend"
	"kvorum/proxy/codis"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// The commands that dialect.Codis names handlers for, the limits of CodisOptions, and what Codis's dashboard asks of a proxy.

func errCodisArity(name string) []byte {
	return wire.Line("-ERR wrong number of arguments for '" + name + "' command")
}

func (j *job) codisAuth(r *rule, args [][]byte) []byte {
	if len(args) != 2 {
		return errCodisArity("AUTH")
	}
	return j.auth(r, args)
}

func codisSelect(s *session, args [][]byte) []byte {
	if len(args) != 2 {
		return errCodisArity("SELECT")
	}
	n, err := strconv.Atoi(string(args[1])) // Codis takes 01 and +1, too
	switch count := s.layout.options.Codis.Databases; {
	case err != nil:
		return wire.Line("-ERR invalid DB index")
	case n < 0 || n >= count:
		return wire.Line(fmt.Sprintf("-ERR invalid DB index, only accept DB [0,%d)", count))
	}
	s.kind.DB = int32(n)
	return okReply
}

// codisInfo serves PING, INFO and SLOTSINFO, whose first argument may be the address of the server that is asked.
func (j *job) codisInfo(r *rule, args [][]byte) []byte {
	switch {
	case r.spec.Name == "ping" && len(args) == 1:
		return pongReply
	case r.spec.Name == "info" && (len(args) == 1 || !bytes.Contains(args[1], []byte(":"))):
		return j.info(r, args)
	case len(args) == 1:
		return errCodisArity("SLOTSINFO")
	}
	for s, p := range j.loopPool.group.Backends {
		if p.InLayout && s.Address == string(args[1]) {
			reply, _ := j.attempt(newSubrequest(nil, true, slices.Delete(slices.Clone(args), 1, 2)...), p)
			return reply
		}
	}
	return wire.Line("-ERR backend server '" + command.Text(args[1]) + "' not found")
}

// slotNamed returns the slot with a number, or an error reply.
func (s *session) slotNamed(number []byte) (*codis.Slot, []byte) {
	n, ok := num.ParseInt64(number)
	if !ok || n < 0 || n >= codis.SlotCount {
		return nil, wire.Line("-ERR parse slotnum '" + command.Text(number) + "' failed, out of range")
	}
	if s.loopPool.layout.codis == nil {
		return nil, wire.Line("-ERR the keys have moved to a cluster, which does not have the slots of Codis")
	}
	return s.loopPool.layout.codis.slots[n], nil
}

// scanSlot serves SLOTSSCAN.
func (j *job) scanSlot(_ *rule, args [][]byte) []byte {
	if len(args) < 3 {
		return errCodisArity("SLOTSSCAN")
	}
	s, problem := j.slotNamed(args[1])
	if s == nil {
		return problem
	}
	for n := 0; ; n++ { // one of some thousand numbers is a key of the slot
		if key := strconv.AppendInt(nil, int64(n), 10); codis.SlotOf(key) == s.ID {
			e := newSubrequest(key, true, args...)
			return j.runAlone(e) // a subrequest with a connection of its own goes to the new master of a slot that moves
		}
	}
}

// slotsMapping serves SLOTSMAPPING.
func slotsMapping(s *session, args [][]byte) []byte {
	if len(args) > 2 {
		return errCodisArity("SLOTSMAPPING")
	}
	numbers, reply := args[1:], []byte(nil)
	if len(numbers) == 0 {
		for n := range codis.SlotCount {
			numbers = append(numbers[:n:n], strconv.AppendInt(nil, int64(n), 10))
		}
		reply = resp.AppendArrayHead(nil, len(numbers))
	}
	for _, number := range numbers {
		slot, problem := s.slotNamed(number)
		if slot == nil {
			return problem
		}
		reply = resp.AppendArrayHead(reply, 4)
		for _, text := range []string{strconv.Itoa(slot.ID), slot.Master, slot.From} {
			reply = append(reply, wire.Line("+"+text)...)
		}
		if len(slot.Replicas) == 0 {
			reply = append(reply, "*-1\r\n"...)
			continue
		}
		reply = resp.AppendArrayHead(reply, len(slot.Replicas))
		for _, near := range slot.Replicas {
			reply = resp.AppendArrayHead(reply, len(near))
			for _, address := range near {
				reply = append(reply, wire.Line("+"+address)...)
			}
		}
	}
	return reply
}

// admitToCodis turns a new client away if the proxy is not online, or has too many.
func (s *session) admitToCodis(o *CodisOptions) {
	b := s.loopPool
	switch {
	case b.pool.clientCount.Load() > int64(o.ClientsMax):
		s.say("-ERR max number of clients reached")
		s.End()
	case !b.pool.isOnline():
		s.say("-ERR router is not online")
		s.End()
	case o.IdleMax > 0:
		b.loop.timers.Soon(&b.idleSweep, min(o.IdleMax/4, backend.SweepEvery))
	}
}

// closeIdle disconnects the clients that have sent nothing for longer than CodisOptions.IdleMax.
func (b *loopPool) closeIdle() {
	idleMax, now := b.layout.options.Codis.IdleMax, b.loop.now()
	if idleMax == 0 {
		return
	}
	b.eachClient(func(s *session) {
		if time.Duration(now-s.seen) > idleMax && s.Idle() && s.job == nil {
			s.conn.Close()
		}
	})
	if b.counts.ClientConnections > 0 {
		b.loop.timers.Soon(&b.idleSweep, min(idleMax/4, backend.SweepEvery))
	}
}

func (pool *Pool) isOnline() bool {
	select {
	case <-pool.online:
		return true
	default:
		return false
	}
}

func (pool *Pool) goOnline() { pool.onlineOnce.Do(func() { close(pool.online) }) }

// GoOnline lets a proxy for Codis accept clients. Any goroutine.
func (p *Proxy) GoOnline() { p.allPools()[0].goOnline() }

// Online is closed when a proxy for Codis accepts clients: after GoOnline, or when its keys have moved to a cluster.
func (p *Proxy) Online() <-chan struct{} { return p.allPools()[0].online }

// CallItself sets the name under which a proxy for Codis reports to the cluster of a move. It must come before Start.
func (p *Proxy) CallItself(name string) { p.name = name }

// Usage is what the clients of a pool have done since the start.
type Usage struct {
	Clients, ClientsEver int64
	Failures             int64 // requests that no server has got, and connections to servers that have failed
	ErrorReplies         int64
	Commands             map[string]CommandUsage // commands that servers have executed, by their names in capitals
}

// CommandUsage is how often a command was executed, and for how many microseconds in all.
type CommandUsage struct{ Calls, Micros int64 }

// Usage returns the usage of a proxy for Codis. Any goroutine may call it after Start; it waits for the event loops.
func (p *Proxy) Usage() Usage {
	u, done := Usage{Commands: map[string]CommandUsage{}}, make(chan struct{}, 1)
	for _, b := range p.allPools()[0].loopPools {
		if b.loop.net.Post(func() { b.addUsage(&u); done <- struct{}{} }) {
			<-done
		}
	}
	return u
}

func (b *loopPool) addUsage(u *Usage) {
	u.Clients += b.counts.ClientConnections
	u.ClientsEver += b.counts.ClientConnections + b.counts.ClientEOFs
	u.Failures += b.counts.ForwardErrors + b.retiredFaults
	u.ErrorReplies += b.group.ErrorReplies
	for _, p := range b.group.Backends {
		u.Failures += p.Counts.Errors + p.Counts.Timeouts
	}
	b.eachLatency(func(command string, h *hist.Histogram) {
		name := strings.ToUpper(command)
		u.Commands[name] = CommandUsage{u.Commands[name].Calls + int64(h.Count()), u.Commands[name].Micros + int64(h.Sum())}
	})
}
