package restore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"kvorum/admin/wire"
	"kvorum/base/lineage"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/persist/datadir"
	"kvorum/process"
)

// To Sentinels, a restored master without a group is one that is down, and then one that has lost data. They promote a replica, whose
// data replace the backup. A Sentinel shows by its subscription on each server that it monitors.

// reconnectMax is the time within which Sentinels connect to a server that has restarted.
const reconnectMax = 2 * time.Second

// serverView is what a server tells about itself and Sentinels.
type serverView struct {
	nodeinfo.Status
	address   string
	monitored bool
	err       error
}

func (v *serverView) ask(c *wire.Conn) (err error) {
	v.Status, err = client.AskStatus(c.Do, "default")
	if err != nil {
		return err
	}
	count, err := topology.CountSentinels(c.Do)
	v.monitored = count > 0
	return err
}

func (s *service) viewServer() (v serverView) {
	v.err = s.withServer(v.ask)
	return v
}

func (s *service) viewReplicas(addresses []string) []serverView {
	return topology.AskAll(addresses, func(address string) serverView {
		v := serverView{address: address}
		v.err = s.withReplica(address, v.ask)
		return v
	})
}

// rivals are the replicas that Sentinels may promote in the server's place.
type rivals struct {
	addresses []string
	monitored bool // Sentinels were seen; otherwise the replicas have refused to tell
	unlisted  bool // neither the server nor its record names its replicas
}

// findRivals asks the server if it runs, and the replicas that it or its record names.
func (s *service) findRivals(state *datadir.State) (found rivals) {
	own, last := s.viewServer(), state.Record.Replication
	if own.HasRole() {
		last = datadir.Replication{Position: own.Position}
		for _, peer := range own.Replicas {
			if peer.Port != 0 {
				last.Replicas = append(last.Replicas, client.Address(peer.Host, peer.Port))
			}
		}
	}
	found.unlisted = !own.HasRole() && !state.Recorded
	for _, v := range s.viewReplicas(last.Replicas) {
		barred := v.IsReplica() && v.Link.Priority == 0
		if barred || lineage.Compare(v.Position, last.Position) == lineage.Unrelated {
			continue
		}
		monitored := v.monitored || own.monitored
		if monitored || client.IsReply(v.err) {
			found.addresses = append(found.addresses, v.address)
			found.monitored = found.monitored || monitored
		}
	}
	return found
}

const withoutSentinels = "Stop the Sentinels during the restore, or load the file into the running deployment with kvorum backup restore FILE --to SENTINEL"

// awaitRivals returns when no replica can take the place of the restarted server with its old data, and an error if one has or may.
func (r *request) awaitRivals(s *service, found rivals) error {
	listens := s.cfg.Int("port") != 0 || s.cfg.Int("tls-port") != 0
	if found.addresses == nil && !(found.unlisted && listens) {
		return nil
	}
	began := time.Now()
	progressAt, online := began, 0
	for range process.Polls(context.Background(), pollInterval, process.Forever) {
		own := s.viewServer()
		found.monitored = found.monitored || own.monitored
		online = len(slices.DeleteFunc(slices.Clone(own.Replicas), func(p nodeinfo.Peer) bool { return p.State != "online" }))
		promoted := found.monitored && slices.ContainsFunc(s.viewReplicas(found.addresses), func(v serverView) bool { return v.IsMaster() })
		switch {
		case own.IsReplica() || promoted:
			return fmt.Errorf("a replica was promoted, and its data replace those of the backup. %s", withoutSentinels)
		case own.err != nil:
			fmt.Fprintf(s.out, "Warning: cannot tell whether Sentinels promote a replica, which would undo the restore (%v).\n", own.err)
			return nil
		case !found.monitored:
			if time.Since(began) > reconnectMax {
				return nil
			}
			continue
		case found.addresses == nil:
			fmt.Fprintln(s.out, "Warning: Sentinels monitor this server. If they promote a replica, the restore is undone: check ROLE in a minute.")
			return nil
		case online >= len(found.addresses) && time.Since(began) > reconnectMax: // by then Sentinels have assessed the restart
			return nil
		case online < len(own.Replicas): // a full resync is under way
			progressAt = time.Now()
		}
		if time.Since(progressAt) > r.timeout+reconnectMax || time.Since(began) > max(resyncWaitMax, r.timeout) {
			break
		}
	}
	return fmt.Errorf("the backup is in place, but only %d of %d replicas have it. If Sentinels promote another one, the restore is undone",
		online, len(found.addresses))
}
