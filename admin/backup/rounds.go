package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"kvorum/base/logx"
	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
)

const (
	passesMax   = 4 // of a round
	emptyRounds = 3 // a master without slots is followed when it has been listed so often: a former master soon becomes a replica
)

// errBecameCluster ends the points and the stream of a server whose slots may move to masters that are not followed.
var errBecameCluster = errors.New("it has become a cluster node: restart the backup with --new-source")

// rounds reads the positions of all masters. One goroutine uses it.
type rounds struct {
	finder *finder
	dial   func(context.Context, string) (*client.Conn, error)
	log    *logx.Logger

	mu    sync.Mutex // guards conns during a pass
	conns map[string]*masterConn

	// Masters of a cluster that are not in the finder's view, with the number of rounds in which they were listed. They may get slots at
	// any time, and there would be no recovery point until their base is stored.
	others map[string]int
}

// masterConn is the connection by which rounds read a master.
type masterConn struct {
	*client.Conn
	asksFilters bool // see askFilterDefaults
}

// round is the result of reading all masters once.
type round struct {
	point    point
	problem  error // why there is no point
	readings []*reading
	follow   []string // addresses of the masters whose streams are needed
}

// take reads the masters.
func (rs *rounds) take(ctx context.Context) (r round) {
	began, known := time.Now(), mastersOf(rs.finder.current())
	failed, ask := map[string]error{}, known
	r.problem = errors.New(cmp.Or(rs.finder.Problem(), "no master is known"))
	for pass := 0; pass < passesMax && len(ask) > 0; pass++ {
		r.readings = append(r.readings, rs.readAll(ctx, ask, pass, failed)...)
		if len(r.readings) == 0 {
			break
		}
		if rs.finder.mode != nodeinfo.Cluster {
			r.point.Shards, r.problem = []shard{{Master: known[0], position: r.readings[0].position, Slots: allSlots, Keys: new(r.readings[0].keys), Filters: r.readings[0].filters}}, nil
			break
		}
		var again []*nodetable.Node
		r.point.Shards, again, r.problem = assemble(r.readings)
		ask = nil
		for _, n := range again {
			ask = append(ask, addressOf(n, known))
		}
		if r.problem != nil && pass > 0 { // hearsay may name the wrong node
			ask = append(ask, known...)
		}
		ask = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(ask))), func(address string) bool { return failed[address] != nil })
	}
	took := time.Since(began)
	r.point.Time, r.point.TookMs = time.Now().UnixMilli()+1, took.Milliseconds()+1 // rounded up: no write of the point is later
	switch {
	case r.problem != nil && len(failed) > 0:
		address := slices.Min(slices.Collect(maps.Keys(failed)))
		r.problem = fmt.Errorf("master %s: %s", address, client.Reason(failed[address]))
	case r.problem == nil && len(r.point.Shards) == 0:
		r.problem = errors.New("no master has slots")
	case r.problem == nil && took.Milliseconds() > gapMs:
		r.problem = errors.New("the masters answer too slowly")
	}
	if r.problem != nil {
		rs.finder.PollNow()
	}
	r.follow = append(known, rs.noteOthers(r.readings, known)...)
	rs.closeOthers(r.follow)
	return r
}

// addressOf returns the address of a node: its host name if that is how the known masters are reached.
func addressOf(n *nodetable.Node, known []string) string {
	if host, _, _ := net.SplitHostPort(known[0]); n.Hostname != "" && net.ParseIP(host) == nil {
		return net.JoinHostPort(n.Hostname, strconv.Itoa(n.Port))
	}
	return n.Address()
}

// noteOthers updates others, and returns those to follow.
func (rs *rounds) noteOthers(readings []*reading, known []string) (follow []string) {
	if len(readings) > 0 {
		listed := map[string]int{}
		for i := range readings[0].table {
			n := &readings[0].table[i]
			if n.Is("master") && !n.Is("fail") && !n.Is("noaddr") && !n.Is("myself") {
				listed[addressOf(n, known)] = rs.others[addressOf(n, known)] + 1
			}
		}
		for _, r := range readings {
			listed[r.address] = emptyRounds
		}
		rs.others = listed
	}
	for address, count := range rs.others {
		if count >= emptyRounds && rs.finder.mode == nodeinfo.Cluster && !slices.Contains(known, address) {
			follow = append(follow, address)
		}
	}
	return follow
}

// closeOthers closes the connections to all servers but some.
func (rs *rounds) closeOthers(keep []string) {
	for address, c := range rs.conns {
		if !slices.Contains(keep, address) {
			_ = c.Close() // nothing is left to send
			delete(rs.conns, address)
		}
	}
}

// readAll reads some masters at once, and notes in failed those that do not answer as masters.
func (rs *rounds) readAll(ctx context.Context, addresses []string, pass int, failed map[string]error) []*reading {
	readings := topology.AskAll(addresses, func(address string) *reading {
		rs.mu.Lock()
		c := rs.conns[address]
		delete(rs.conns, address)
		rs.mu.Unlock()
		var err error
		if c == nil {
			c, err = rs.connect(ctx, address)
		}
		r := &reading{address: address, pass: pass}
		if err == nil {
			err = r.read(c.Conn, rs.finder.mode)
			if err == nil && c.asksFilters {
				err = rs.readFilters(c, r)
			}
			if err != nil {
				_ = c.Close() // replies may be left
			}
		}
		rs.mu.Lock()
		defer rs.mu.Unlock()
		if err != nil {
			failed[address] = err
			return nil
		}
		rs.conns[address] = c
		return r
	})
	return slices.DeleteFunc(readings, func(r *reading) bool { return r == nil })
}

func (rs *rounds) connect(ctx context.Context, address string) (*masterConn, error) {
	c, err := rs.dial(ctx, address)
	if err != nil {
		return nil, err
	}
	has, err := hasRedisBloom(c)
	if err != nil {
		_ = c.Close() // the error of the request tells more
		return nil, err
	}
	return &masterConn{c, has}, nil
}

// readFilters adds the defaults of filters to a reading. A master that refuses CONFIG still gets its points.
func (rs *rounds) readFilters(c *masterConn, r *reading) (err error) {
	r.filters, err = askFilterDefaults(c.Conn)
	if client.IsReply(err) {
		c.asksFilters = false
		rs.log.Warningf("A restore will assume that master %s has the default bf-* and cf-* settings, because they cannot be read: %s",
			r.address, client.Reason(err))
		return nil
	}
	return err
}

// read asks a master. In a cluster it asks for the slots before and after the position; a transaction would stop all other clients.
func (r *reading) read(c *client.Conn, m nodeinfo.Mode) error {
	commands, infoAt := [][]string{{"INFO", "replication"}, {"INFO", "cluster"}}, 0 // before Redis 7.0, INFO takes one section
	if m == nodeinfo.Cluster {
		commands, infoAt = [][]string{{"CLUSTER", "NODES"}, commands[0], {"CLUSTER", "NODES"}, commands[1]}, 1
	}
	commands = append(commands, []string{"INFO", "keyspace"})
	replies, err := topology.Exchange(c, commands...)
	if err := cmp.Or(err, client.ErrorOf(replies...)); err != nil {
		return err
	}
	var texts []string
	for _, v := range replies {
		texts = append(texts, string(v.Str))
	}
	info := nodeinfo.Parse(texts[infoAt])
	r.position, r.replicas = positionOf(info), info.OnlineReplicas()
	r.keys = nodeinfo.Parse(texts[len(texts)-1]).Keys()
	if !info.Backlog.Active { // writes do not advance the offset, so it names no state
		r.Offset = -1
	}
	switch {
	case info.Recovering:
		return errRecovering
	case !info.IsMaster():
		return errors.New("it is a replica now")
	case !isID(r.ID):
		return errors.New("it has no replication ID; a backup needs Redis 7.0 or later")
	case m == nodeinfo.Cluster:
		if err := r.readSlots(texts[0], texts[2]); err != nil {
			return err
		}
		return r.checkSite(nodeinfo.Parse(texts[3]).Site)
	case nodeinfo.Parse(texts[1]).Clustered:
		return errBecameCluster
	}
	return nil
}

// checkSite refuses a master that claims slots whose present data are at another site, or may be.
func (r *reading) checkSite(site nodeinfo.Site) error {
	switch {
	case site.Role == nodeinfo.SiteFenced:
		return errors.New("it is fenced, because a site was promoted without it")
	case site.Role == nodeinfo.SitePromoting:
		return errors.New("the promotion of its site has not finished")
	case site.Standbys > 0 && !site.HasData:
		return errors.New("it has restarted without data, which a standby may have")
	}
	return nil
}

func positionOf(info nodeinfo.Status) position {
	return position{info.Position.ID, info.Position.Offset}
}

func (r *reading) readSlots(before, after string) error {
	r.migrating = map[int]string{}
	for i := range r.slots {
		r.slots[i] = 0xff
	}
	for _, text := range []string{before, after} {
		var err error
		r.table, err = nodetable.Parse(text)
		if err != nil {
			return err
		}
		self := r.table.Myself()
		if self == nil {
			return errors.New("CLUSTER NODES does not list the node itself")
		}
		r.node, r.epoch = self.ID, self.Epoch
		for i := range slot.Count / 8 {
			r.slots[i] &= self.Slots[i]
		}
		for _, open := range self.Migrating {
			r.migrating[open.Slot] = open.Peer
		}
	}
	return nil
}
