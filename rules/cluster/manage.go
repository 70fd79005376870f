package cluster

import (
	"errors"
	"fmt"
	"kvorum/rules/machine"
	"net/netip"
	"slices"

	"kvorum/base/logx"
	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
)

// BusOffset is added to the port for clients where nobody has said which port the bus has.
const BusOffset = 10000

// portMax is the largest port.
const portMax = 65535

// The methods in this file carry out CLUSTER commands, inside of Change. Their errors have the texts
// of the replies.

// Find returns the node with an ID.
func (m *Machine) Find(id []byte) *Node {
	parsed, ok := bus.ParseID(id)
	if !ok {
		return nil
	}
	return m.nodes[parsed]
}

// find is Find with the error of most commands.
func (m *Machine) find(id []byte) (*Node, error) {
	if n := m.Find(id); n != nil {
		return n, nil
	}
	return nil, fmt.Errorf("Unknown node %s", id)
}

// Meet begins a handshake with the node at an address. It does nothing if one is under way.
func (m *Machine) Meet(ip string, port, busPort int64) error {
	if m.IsCopy() {
		return errors.New(m.isolation.reason)
	}
	addr, err := netip.ParseAddr(ip)
	if err != nil || port <= 0 || port > portMax || busPort <= 0 || busPort > portMax {
		return fmt.Errorf("Invalid node address specified: %s:%d", ip, port)
	}
	ip = addr.String()
	for _, n := range m.list {
		if n.is(bus.Handshake) && n.IP == ip && m.clientPort(n) == int(port) && n.BusPort == int(busPort) {
			return nil
		}
	}
	n := m.newNode(m.newID(), bus.Handshake|bus.MeetAgain)
	n.IP, n.BusPort, n.wanted = ip, int(busPort), true
	m.setPorts(n, int(port), 0)
	m.dirty = true
	return nil
}

// SetSlots gives slots to this node, or takes them from it. In case of an error it changes nothing.
func (m *Machine) SetSlots(ranges []slot.Range, own bool) error {
	var slots slot.Set
	for _, r := range ranges {
		for s := r.First; s <= r.Last; s++ {
			switch {
			case own && m.slots.owner[s] != nil:
				return fmt.Errorf("Slot %d is already busy", s)
			case !own && m.slots.owner[s] == nil:
				return fmt.Errorf("Slot %d is already unassigned", s)
			case slots.Has(s):
				return fmt.Errorf("Slot %d specified multiple times", s)
			}
			slots.Add(s)
		}
	}
	for s := slots.Next(0); s < slot.Count; s = slots.Next(s + 1) {
		if own {
			delete(m.slots.importing, s)
			m.assign(s, m.self)
		} else {
			m.assign(s, nil)
		}
	}
	m.changed(doState)
	return nil
}

// FlushSlots takes all slots from this node.
func (m *Machine) FlushSlots() {
	m.releaseAll(m.self)
	m.changed(doState)
}

// otherMaster returns the node with an ID if a slot can move to or from it.
func (m *Machine) otherMaster(id []byte) (*Node, error) {
	n := m.Find(id)
	switch {
	case n == nil:
		return nil, unknownNode(id)
	case n.is(bus.Replica):
		return nil, errors.New("Target node is not a master")
	}
	return n, nil
}

func unknownNode(id []byte) error { return fmt.Errorf("I don't know about node %s", id) }

var errOnlyMasters = errors.New("Please use SETSLOT only with masters.")

// MayMigrate returns why a slot cannot move from this node to another one, nil if it can.
func (m *Machine) MayMigrate(s int, to []byte) error {
	if m.self.is(bus.Replica) {
		return errOnlyMasters
	}
	if m.slots.owner[s] != m.self {
		return fmt.Errorf("I'm not the owner of hash slot %d", s)
	}
	_, err := m.otherMaster(to)
	return err
}

// Migrate begins to move a slot of this node to another one.
func (m *Machine) Migrate(s int, to []byte) error {
	if err := m.MayMigrate(s, to); err != nil {
		return err
	}
	m.slots.migrating[s] = m.Find(to)
	m.changed(doState)
	return nil
}

// Import begins to take a slot over from another node.
func (m *Machine) Import(s int, from []byte) error {
	if m.self.is(bus.Replica) {
		return errOnlyMasters
	}
	if err := m.siteRefusal(); err != nil {
		return err
	}
	if m.slots.owner[s] == m.self {
		return fmt.Errorf("I'm already the owner of hash slot %d", s)
	}
	n, err := m.otherMaster(from)
	if err != nil {
		return err
	}
	m.slots.importing[s] = n
	m.changed(doState)
	return nil
}

// Settle ends the move of a slot without changing its owner.
func (m *Machine) Settle(s int) error {
	if m.self.is(bus.Replica) {
		return errOnlyMasters
	}
	m.slots.endMove(s)
	m.changed(doState)
	return nil
}

// Give ends the move of a slot: from now on the node with an ID serves it. hasKeys says whether this
// server has keys of the slot.
func (m *Machine) Give(s int, to []byte, hasKeys bool) error {
	if m.self.is(bus.Replica) {
		return errOnlyMasters
	}
	n, err := m.find(to)
	switch {
	case err != nil:
		return err
	case n.is(bus.Replica):
		return errors.New("Target node is not a master")
	}
	wasOwn := m.slots.owner[s] == m.self
	if wasOwn && n != m.self && hasKeys {
		return fmt.Errorf("Can't assign hashslot %d to a different node while I still hold keys for this hash slot.", s)
	}
	if !hasKeys {
		delete(m.slots.migrating, s)
	}
	m.assign(s, n)
	m.changed(doState)
	if wasOwn && n != m.self && m.self.slotCount == 0 && m.settings.MovesReplicas && !m.hasOnlyCopies(n) {
		m.log(logx.LevelNotice, "Configuration change detected. Reconfiguring myself as a replica of %s", n.describe())
		m.follow(n)
	}
	if n == m.self && m.slots.importing[s] != nil {
		raised := m.raiseEpoch()
		if raised {
			m.log(logx.LevelNotice, "configEpoch updated after importing slot %d", s)
		}
		delete(m.slots.importing, s)
		after := machine.Written // operators move many slots one after the other: only the first one waits for the disk
		if raised {
			after = machine.Synced
		}
		m.pong(false, after)
	}
	return nil
}

// BumpEpoch gives this node a new epoch if it does not have the newest, and returns its epoch.
func (m *Machine) BumpEpoch() (epoch uint64, raised bool) {
	raised = m.raiseEpoch()
	return m.self.ConfigEpoch, raised
}

// SetEpoch sets the epoch of a node that knows no other one.
func (m *Machine) SetEpoch(epoch int64) error {
	switch {
	case epoch < 0:
		return fmt.Errorf("Invalid config epoch specified: %d", epoch)
	case len(m.list) > 1:
		return errors.New("The user can assign a config epoch only when the node does not know any other node.")
	case m.self.ConfigEpoch != 0:
		return errors.New("Node config epoch is already non-zero")
	}
	m.self.ConfigEpoch = uint64(epoch)
	m.epoch = max(m.epoch, uint64(epoch))
	m.log(logx.LevelNotice, "configEpoch set to %d via CLUSTER SET-CONFIG-EPOCH", epoch)
	m.changed(doState)
	return nil
}

// Forget removes a node and keeps it from coming back for a while. Others do the same.
func (m *Machine) Forget(id []byte) error {
	n, err := m.find(id)
	switch {
	case err != nil:
		if parsed, ok := bus.ParseID(id); ok && m.bans.has(parsed, m.now) {
			return nil // another node has told it already
		}
		return err
	case n == m.self:
		return errors.New("I tried hard but I can't forget myself...")
	case m.self.master == n:
		return errors.New("Can't forget my master!")
	}
	m.banish(n, ban{m.now, m.now + m.settings.BanMs})
	return nil
}

// Replicate makes this node a replica. hasKeys says whether this server has data.
func (m *Machine) Replicate(id []byte, hasKeys bool) error {
	n, err := m.find(id)
	switch {
	case err != nil:
		return err
	case n == m.self:
		return errors.New("Can't replicate myself")
	case n.is(bus.Replica):
		return errors.New("I can only replicate a master, not a replica.")
	case m.self.is(bus.Master) && (m.self.slotCount > 0 || hasKeys):
		return errors.New("To set a master the node must be empty and without assigned slots.")
	}
	m.follow(n)
	return nil
}

// Detach makes this replica an empty master without slots in a shard of its own: CLUSTER REPLICATE NO ONE. A master stays as it is.
func (m *Machine) Detach() error {
	switch {
	case m.self.is(bus.Master):
		return nil
	case m.isFenced():
		return m.siteRefusal()
	case m.server.Group.InGroup: // the other members would go on counting it as a voter
		return errors.New("A replica cannot leave its shard this way with min-sync-replicas. Run CLUSTER RESET here, and CLUSTER FORGET on its master")
	}
	m.log(logx.LevelNotice, "Leaving the shard to become an empty master (CLUSTER REPLICATE NO ONE).")
	m.setMaster(m.self)
	m.self.Shard = m.newID()
	m.slots.endMoves()
	m.endManual()
	m.election = election{}
	m.act(DataAction{Kind: BecomeMaster})
	m.act(DataAction{Kind: Flush})
	m.pong(false, machine.Synced)
	return nil
}

// Failover makes this replica the master. force does not wait for the master's last writes, and
// takeover does not even ask the other masters.
func (m *Machine) Failover(force, takeover bool) error {
	master := m.self.master
	switch {
	case m.self.is(bus.Master):
		return errors.New("You should send CLUSTER FAILOVER to a replica")
	case !m.self.isActive():
		return m.siteRefusal()
	case master == nil:
		return errors.New("I'm a replica but my master is unknown to me")
	case !force && !takeover && (master.is(bus.Down) || master.out == nil || !master.out.open):
		return errors.New("Master is down or failed, please use CLUSTER FAILOVER FORCE")
	case !force && !takeover && m.server.Diverged:
		return errors.New("This replica has diverged from its master, and needs a full resync first")
	case !force && !takeover && m.server.Ending:
		return errors.New("This replica is shutting down")
	case m.inTransit():
		return errors.New("This replica has not reached its master yet, and has none of its data (min-sync-replicas). Fail over on another replica, or run SYNCGROUP LEAVE here first")
	case !takeover && m.server.Group.MayLackWrites && master.slotCount == 0 && m.data.foreign:
		return errors.New("This replica has not reached its master yet, and knows none of its slots. Fail over on another replica, or run kvorum cluster fix to serve the slots without their keys")
	case !takeover && m.server.Group.MayLackWrites && (m.data.foreign || m.server.Group.WrongNodeAtMaster):
		return errors.New("This replica has not reached its master yet, and has none of its data (min-sync-replicas). Fail over on another replica, or use TAKEOVER to serve the slots without their keys")
	}
	m.endManual()
	m.election = election{}
	m.manual.until, m.manual.requested = m.now+m.settings.ManualTimeout, true
	switch {
	case takeover && m.server.Group.InGroup && m.canReplace(master):
		m.log(logx.LevelNotice, "Taking over the master (user request), after an election in the group.")
		m.manual.ready, m.manual.unvoted = true, true
		m.todo |= doElection
	case takeover:
		m.log(logx.LevelNotice, "Taking over the master (user request).")
		m.manual.ready = true
		m.raiseEpoch()
		m.takeOver()
	case force:
		m.log(logx.LevelNotice, "Forced failover user request accepted.")
		m.manual.ready = true
		m.todo |= doElection
	default:
		m.log(logx.LevelNotice, "Manual failover user request accepted.")
		m.askForPause()
	}
	return nil
}

// Reset makes this node forget its cluster. hard gives it a new ID, too. A replica loses its data.
func (m *Machine) Reset(hard, hasKeys bool) error {
	if m.self.is(bus.Master) && hasKeys {
		return errors.New("CLUSTER RESET can't be called with master nodes containing keys")
	}
	hard = hard || m.IsCopy() // the ID belongs to the original
	m.isolation = isolation{}
	if m.server.Group.InGroup {
		m.act(DataAction{Kind: LeaveGroup, Flushes: m.self.is(bus.Replica)})
	}
	// COMPAT: cluster-reset-shard: after a soft reset Redis keeps the ID, which two shards have when the node is added again.
	if !hard && slices.ContainsFunc(m.list, func(n *Node) bool { return n != m.self && n.Shard == m.self.Shard }) {
		m.self.Shard = m.newID()
	}
	if m.self.is(bus.Replica) {
		m.setMaster(m.self)
		m.act(DataAction{Kind: BecomeMaster})
		m.act(DataAction{Kind: Flush})
	}
	m.slots.endMoves()
	m.endManual()
	for s := range m.slots.owner {
		m.assign(s, nil)
	}
	for len(m.list) > 1 {
		n := m.list[0]
		if n == m.self {
			n = m.list[1]
		}
		m.remove(n)
	}
	m.bans.clear()
	m.leaveSite()
	if hard {
		m.epoch, m.voting.epoch, m.self.ConfigEpoch = 0, 0, 0
		m.log(logx.LevelNotice, "configEpoch set to 0 via CLUSTER RESET HARD")
		m.rename(m.self, m.newID())
		m.self.Shard = m.newID()
		m.log(logx.LevelNotice, "Node hard reset, now I'm %s", m.self.ID)
	}
	m.changed(doState)
	return nil
}

// SaveAgain has nodes.conf written although nothing has changed.
func (m *Machine) SaveAgain() { m.out.save = true }

// Adopt makes the configuration fit the data that a master has loaded: it serves the slots of its keys
// if nobody else does, and otherwise counts as importing them. loaded says whether there were any data to
// load, which may have no keys; has reports whether they have keys of a slot.
func (m *Machine) Adopt(loaded bool, has func(s int) bool) {
	m.loss.suspected = m.loss.suspected && !loaded
	m.site.noteLoaded(loaded, has)
	m.dirty = true
	if m.self.is(bus.Replica) {
		m.data.foreign = !loaded
		return
	}
	for s := range slot.Count {
		if m.slots.owner[s] == m.self || m.slots.importing[s] != nil || !has(s) {
			continue
		}
		if m.slots.owner[s] == nil {
			m.log(logx.LevelNotice, "I have keys for unassigned slot %d. Taking responsibility for it.", s)
			m.assign(s, m.self)
		} else {
			m.log(logx.LevelNotice, "I have keys for slot %d, but the slot is assigned to another node. Setting it to importing state.", s)
			m.slots.importing[s] = m.slots.owner[s]
		}
		m.changed(doState)
	}
}
