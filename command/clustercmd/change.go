package clustercmd

import (
	"strconv"

	"kvorum/base/num"
	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/resp"
	"kvorum/rules/cluster"
)

// change calls fn, and reply when the change is in force and in nodes.conf. If fn returns an error, the
// client gets it. A script gets the reply at once, because the rest waits for the script's end.
func change(c *command.Ctx, fn func(m *cluster.Machine) error, reply func(w *resp.Writer)) {
	host := c.Host.Cluster
	if err := host.Change(fn, c.Spec.Mode == command.Exclusive); err != nil {
		c.Err("-ERR " + err.Error())
		return
	}
	if c.Sess.Flags&command.InScript != 0 {
		host.SettleSoon()
		reply(c.W)
		return
	}
	s := c.Sess
	s.Task = func(w *resp.Writer) {
		switch u := s.Unfinished; {
		case u == nil || !u.Brief:
			host.Settle()
		case !host.SettleNow():
			u.Repeat = true
			return
		}
		reply(w)
	}
}

// changeOK is change with the reply OK.
func changeOK(c *command.Ctx, fn func(m *cluster.Machine) error) { change(c, fn, (*resp.Writer).OK) }

func avoid(c *command.Ctx) {
	seconds, ok := num.ParseInt64(c.Args[2])
	if !ok || seconds < 0 || seconds > cluster.AvoidSecMax {
		c.Err("-ERR seconds must be between 0 and " + strconv.Itoa(cluster.AvoidSecMax))
		return
	}
	changeOK(c, func(m *cluster.Machine) error { m.Avoid(seconds * 1000); return nil })
}

func meet(c *command.Ctx) {
	port, ok := num.ParseInt64(c.Args[3])
	if !ok {
		c.Err("-ERR Invalid base port specified: " + string(c.Args[3]))
		return
	}
	busPort := port + cluster.BusOffset
	switch {
	case len(c.Args) > 5:
		command.UnknownForm(c)
		return
	case len(c.Args) == 5:
		if busPort, ok = num.ParseInt64(c.Args[4]); !ok {
			c.Err("-ERR Invalid bus port specified: " + string(c.Args[4]))
			return
		}
	}
	ip := string(c.Args[2])
	changeOK(c, func(m *cluster.Machine) error { return m.Meet(ip, port, busPort) })
}

// slotOf returns argument i as a slot; ok is false after the error reply.
func slotOf(c *command.Ctx, i int) (s int, ok bool) {
	n, ok := num.ParseInt64(c.Args[i])
	if !ok || n < 0 || n >= slot.Count {
		c.Err(command.ErrBadSlot)
		return 0, false
	}
	return int(n), true
}

// setSlots is the handler of ADDSLOTS, DELSLOTS and their forms with ranges.
func setSlots(c *command.Ctx) {
	own := c.Spec.Name[0] == 'a'
	step := 1
	if c.Spec.Name == "addslotsrange" || c.Spec.Name == "delslotsrange" {
		step = 2
	}
	if (len(c.Args)-2)%step != 0 {
		c.Err(c.Spec.ErrArity())
		return
	}
	var ranges []slot.Range
	for i := 2; i < len(c.Args); i += step {
		first, ok := slotOf(c, i)
		if !ok {
			return
		}
		last, ok := slotOf(c, i+step-1)
		if !ok {
			return
		}
		if first > last {
			c.Err("-ERR start slot number " + strconv.Itoa(first) + " is greater than end slot number " + strconv.Itoa(last))
			return
		}
		ranges = append(ranges, slot.Range{First: first, Last: last})
	}
	changeOK(c, func(m *cluster.Machine) error { return m.SetSlots(ranges, own) })
}

func flushslots(c *command.Ctx) {
	if hasUserKeys(c) {
		c.Err("-ERR DB must be empty to perform CLUSTER FLUSHSLOTS.")
		return
	}
	changeOK(c, func(m *cluster.Machine) error { m.FlushSlots(); return nil })
}

// mirrorSlot does what a master says in its stream of a slot. Behind the arguments may be TIMEOUT, which is for the
// master only.
func mirrorSlot(c *command.Ctx) {
	s, ok := slotOf(c, 2)
	if !ok {
		return
	}
	state := cluster.SlotStable
	switch {
	case c.Is(3, "migrating"):
		state = cluster.SlotMigrates
	case c.Is(3, "importing"):
		state = cluster.SlotImports
	case c.Is(3, "node"):
		state = cluster.SlotOwned
	}
	var id []byte
	if state != cluster.SlotStable && len(c.Args) > 4 {
		id = c.Args[4]
	}
	hasKeys := slotLen(c, s, c.KS.SlotLen) > 0
	err := c.Host.Cluster.Change(func(m *cluster.Machine) error { return m.Mirror(s, state, id, hasKeys) }, true)
	if err != nil {
		c.Err("-ERR " + err.Error())
		return
	}
	c.Host.Cluster.SettleSoon()
	c.W.OK()
}

func setslot(c *command.Ctx) {
	if c.Sess.Flags&command.MasterLink != 0 {
		mirrorSlot(c)
		return
	}
	if c.Host.Cluster.View().Replica {
		c.Err("-ERR Please use SETSLOT only with masters.")
		return
	}
	if err := c.Host.Cluster.Moves().Conflict(); err != nil {
		c.Err("-ERR " + err.Error())
		return
	}
	s, ok := slotOf(c, 2)
	if !ok {
		return
	}
	count, timeoutMs, ok := slotTimeout(c)
	if !ok {
		return
	}
	changeSlot(c, s, count)
	if count < len(c.Args) && c.Sess.Task != nil && c.Sess.Flags&command.InExec == 0 {
		awaitReplicas(c, timeoutMs)
	}
}

// slotTimeout reads Valkey's option TIMEOUT at the end of CLUSTER SETSLOT. count is the number of arguments in front of it, or of
// all without it; ok is false after the error reply.
func slotTimeout(c *command.Ctx) (count int, timeoutMs int64, ok bool) {
	count = 5
	if c.Is(3, "stable") {
		count = 4
	}
	if len(c.Args) <= count || len(c.Args) > count+2 || !c.Is(count, "timeout") {
		return len(c.Args), 0, true
	}
	if len(c.Args) == count+1 {
		c.Err("-ERR Missing timeout value")
		return 0, 0, false
	}
	timeoutMs, ok = num.ParseInt64(c.Args[count+1])
	switch {
	case !ok:
		c.Err("-ERR timeout is not an integer or out of range")
	case timeoutMs < 0:
		c.Err("-ERR timeout is negative")
	}
	return count, timeoutMs, ok && timeoutMs >= 0
}

// awaitReplicas has the OK of the session's Task wait until the replicas know of the change.
//
// COMPAT: setslot-timeout: Valkey waits before it changes the slot, and also without the option.
func awaitReplicas(c *command.Ctx, timeoutMs int64) {
	first, moves := c.Sess.Task, c.Host.Cluster.Moves()
	offLoop(c, func(w *resp.Writer) {
		reply := resp.Writer{Proto: w.Proto}
		first(&reply)
		if reply.B[0] == '+' && !moves.AwaitReplicas(timeoutMs) {
			w.Err("-NOREPLICAS The slot has changed, but not all replicas have acknowledged it within the timeout")
			return
		}
		w.Raw(reply.B)
	})
}

// changeSlot does what the first count arguments of CLUSTER SETSLOT say.
func changeSlot(c *command.Ctx, s, count int) {
	withNode := count == 5
	var id []byte
	if withNode {
		id = append(id, c.Args[4]...)
	}
	switch {
	case withNode && c.Is(3, "migrating"):
		migrate := func(m *cluster.Machine) error { return m.Migrate(s, id) }
		if waitsForGroup(c) && mayMigrate(c, s, id) {
			noteFirst(c, s, id, migrate)
		} else {
			changeOK(c, migrate)
		}
	case withNode && c.Is(3, "importing"):
		if !refusesSlots(c) {
			changeNoted(c, func(m *cluster.Machine) error { return m.Import(s, id) })
		}
	case count == 4 && c.Is(3, "stable"):
		warnOfReturn(c, s)
		changeNoted(c, func(m *cluster.Machine) error { return m.Settle(s) })
	case withNode && c.Is(3, "node"):
		hasKeys := slotLen(c, s, c.KS.SlotLen) > 0
		give := func(m *cluster.Machine) error { return m.Give(s, id, hasKeys) }
		if v := c.Host.Cluster.View(); waitsForGroup(c) && string(id) == v.Self.ID.String() && !serves(v, s) {
			noteFirst(c, s, nil, give)
		} else {
			changeNoted(c, give)
		}
	default:
		c.Err("-ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP")
	}
}

func bumpepoch(c *command.Ctx) {
	var epoch uint64
	var raised bool
	change(c, func(m *cluster.Machine) error { epoch, raised = m.BumpEpoch(); return nil }, func(w *resp.Writer) {
		word := "STILL "
		if raised {
			word = "BUMPED "
		}
		w.Simple(word + strconv.FormatUint(epoch, 10))
	})
}

func setConfigEpoch(c *command.Ctx) {
	epoch, ok := c.Int(2)
	if ok {
		changeOK(c, func(m *cluster.Machine) error { return m.SetEpoch(epoch) })
	}
}

func forget(c *command.Ctx) {
	id := append([]byte(nil), c.Args[2]...)
	changeOK(c, func(m *cluster.Machine) error { return m.Forget(id) })
}

// namesMaster checks the two forms of CLUSTER REPLICATE: an ID, or Valkey's NO ONE. Other forms have too many arguments, as in Redis.
func namesMaster(next command.Handler) command.Handler {
	return func(c *command.Ctx) {
		if len(c.Args) > 3 && !(c.Is(2, "no") && c.Is(3, "one")) {
			c.Err(c.Spec.ErrArity())
			return
		}
		next(c)
	}
}

func replicate(c *command.Ctx) {
	if len(c.Args) > 3 {
		changeOK(c, (*cluster.Machine).Detach)
		return
	}
	id, hasKeys := append([]byte(nil), c.Args[2]...), hasUserKeys(c)
	changeOK(c, func(m *cluster.Machine) error { return m.Replicate(id, hasKeys) })
}

func failover(c *command.Ctx) {
	force, takeover := false, false
	if len(c.Args) > 2 {
		force, takeover = c.Is(2, "force"), c.Is(2, "takeover")
	}
	switch {
	case len(c.Args) == 5 && force && c.Is(3, "replicaid") && c.Sess.Flags&command.Internal != 0:
		failoverOnShutdown(c)
		return
	case len(c.Args) > 3:
		command.UnknownForm(c)
		return
	case len(c.Args) == 3 && !force && !takeover:
		c.Err(command.ErrSyntax)
		return
	}
	changeOK(c, func(m *cluster.Machine) error { return m.Failover(force, takeover) })
}

// failoverOnShutdown executes CLUSTER FAILOVER FORCE REPLICAID id, by which a Valkey master that shuts down names its successor to all
// replicas. In an AOF the order is outdated.
func failoverOnShutdown(c *command.Ctx) {
	if c.Sess.Flags&command.MasterLink == 0 {
		c.W.OK()
		return
	}
	id := string(c.Args[4])
	changeOK(c, func(m *cluster.Machine) error { return m.ObeyOrder(id) })
}

func reset(c *command.Ctx) {
	hard := len(c.Args) == 3 && c.Is(2, "hard")
	switch {
	case len(c.Args) > 3:
		command.UnknownForm(c)
		return
	case len(c.Args) == 3 && !hard && !c.Is(2, "soft"):
		c.Err(command.ErrSyntax)
		return
	}
	hasKeys, isMaster := hasUserKeys(c), false
	changeOK(c, func(m *cluster.Machine) error {
		isMaster = !m.Self().IsReplica()
		err := m.Reset(hard, hasKeys)
		if err == nil && c.Host.Shared != nil { // else the node would bring the users of this cluster into the next one
			c.Host.Shared.ResetSoon()
		}
		return err
	})
	if isMaster && !hasKeys { // a replica flushes everything
		deleteReserved(c)
	}
}

// hasUserKeys reports whether the node has keys that FLUSHALL would remove.
func hasUserKeys(c *command.Ctx) bool { return c.KS.Len() > c.KS.DB(0).ReservedLen() }

// deleteReserved deletes the reserved keys of a node that leaves its cluster: they mean nothing in the next one.
func deleteReserved(c *command.Ctx) {
	selected := c.DB
	c.DB = c.KS.DB(0)
	for _, k := range c.DB.ReservedKeys() {
		shard := keyspace.ShardOf(k.Hash)
		c.LockShard(shard)
		if e := c.DB.Find(k); e.OK() && !c.KS.Pins.Has(k) {
			c.DB.Delete(k, e)
			c.Effect(command.Removal(false), k.Bytes)
			c.Dirty++
		}
		c.UnlockShard(shard)
	}
	c.DB = selected
}

func saveconfig(c *command.Ctx) {
	host := c.Host.Cluster
	c.Sess.Task = func(w *resp.Writer) {
		if err := host.SaveState(); err != nil {
			w.Err("-ERR error saving the cluster node config: " + err.Error())
			return
		}
		w.OK()
	}
}
