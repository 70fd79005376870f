package verify

import (
	"strings"
	"sync"

	"kvorum/admin/compare"
	"kvorum/base/slot"
)

// reading is Read or Types of a compare.Reader.
type reading func(r *compare.Reader, keys []string, states []compare.State) error

// batch is keys of one database, and the places for their states.
type batch struct {
	db     int
	keys   []string
	states []compare.State
}

// read applies a reading to keys of one database, each at its server.
func (cs *conns) read(how reading, db int, keys []string, states []compare.State) error {
	if err := cs.refresh(); err != nil {
		return err
	}
	switch b := (batch{db, keys, states}); {
	case db == Libraries:
		return cs.readLibraries(keys, states)
	case cs.layout.isSingle():
		return cs.readServer(how, b)
	case cs.layout.owners == nil:
		return cs.readUnion(how, b)
	default:
		return cs.readCluster(how, b)
	}
}

// readServer follows no redirect: it is about what this very server has.
func (cs *conns) readServer(how reading, b batch) error {
	c, err := cs.to(cs.layout.servers[0])
	if err != nil {
		return err
	}
	err = c.read(how, b, cs.imported)
	for i := range b.states {
		if b.states[i].Redirect == compare.Ask {
			b.states[i] = compare.State{}
		}
	}
	return err
}

// readUnion asks all servers for each key, because only the application or its proxy knows where a key belongs.
func (cs *conns) readUnion(how reading, b batch) error {
	servers := cs.layout.servers
	types := make([][]compare.State, len(servers))
	var tasks []func() error
	for i, address := range servers {
		c, err := cs.to(address)
		if err != nil {
			return err
		}
		types[i] = make([]compare.State, len(b.keys))
		tasks = append(tasks, func() error { return c.read((*compare.Reader).Types, batch{b.db, b.keys, types[i]}, false) })
	}
	if err := together(tasks...); err != nil {
		return err
	}

	at := make([]string, len(b.keys))
	clear(b.states)
	for k := range b.keys {
		var holders []string
		for i, address := range servers {
			if types[i][k].Exists() {
				holders, b.states[k] = append(holders, address), types[i][k]
			}
		}
		if len(holders) == 1 {
			at[k] = holders[0]
		} else {
			b.states[k].Holders = strings.Join(holders, " and ")
		}
	}
	return cs.readAt(at, how, b, false)
}

// readCluster reads as a client does: at the owner of the slot, and after ASK at the node that imports it.
func (cs *conns) readCluster(how reading, b batch) error {
	at := make([]string, len(b.keys))
	for k, key := range b.keys {
		at[k] = cs.layout.servers[cs.layout.owners[slot.Of([]byte(key))]]
	}
	if err := cs.readAt(at, how, b, false); err != nil {
		return err
	}

	// The address in the redirect may be one that only the nodes can reach.
	migrating := map[string]openSlots{}
	for k, owner := range at {
		at[k] = ""
		if b.states[k].Redirect != compare.Ask {
			continue
		}
		if migrating[owner] == nil {
			view, err := cs.open[owner].slotView()
			if err != nil {
				return err
			}
			migrating[owner] = view.migrating
		}
		for target, slots := range migrating[owner] {
			if slots.Has(slot.Of([]byte(b.keys[k]))) {
				at[k] = cs.layout.addressOf(target)
			}
		}
	}
	return cs.readAt(at, how, b, true)
}

// readAt reads each key at its address, and from all servers at the same time. It skips the keys whose address is "".
func (cs *conns) readAt(addresses []string, how reading, b batch, asking bool) error {
	places := map[string][]int{}
	for k, address := range addresses {
		if address != "" {
			places[address] = append(places[address], k)
		}
	}
	var tasks []func() error
	for address, some := range places {
		c, err := cs.to(address)
		if err != nil {
			return err
		}
		tasks = append(tasks, func() error {
			share := batch{b.db, make([]string, len(some)), make([]compare.State, len(some))}
			for i, k := range some {
				share.keys[i], share.states[i] = b.keys[k], b.states[k]
			}
			err := c.read(how, share, asking)
			for i, k := range some {
				b.states[k] = share.states[i]
			}
			return err
		})
	}
	return together(tasks...)
}

func (c *conn) read(how reading, b batch, asking bool) error {
	if has, err := c.use(b.db); !has {
		clear(b.states)
		return err
	}
	c.Asking = asking
	return how(c.Reader, b.keys, b.states)
}

// together runs tasks at the same time, and returns the error of the first one that has any.
func together(tasks ...func() error) error {
	errs := make([]error, len(tasks))
	var others sync.WaitGroup
	for i := 1; i < len(tasks); i++ {
		others.Go(func() { errs[i] = tasks[i]() })
	}
	if len(tasks) > 0 {
		errs[0] = tasks[0]()
	}
	others.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}
