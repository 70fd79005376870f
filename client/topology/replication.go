package topology

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kvorum/base/lineage"
	"kvorum/base/logx"
	"kvorum/base/nodeinfo"
	"kvorum/client"
)

// FollowReplication follows the master of the servers Options.Seeds, where no Sentinel names it: the servers' own roles decide. A
// master stays for as long as it says that it is one. While it does not answer, another server replaces it that has continued its
// replication ID, or that one of its replicas follows. So it does if a foreign server has taken the address. It returns at once.
func FollowReplication(ctx context.Context, o Options) *Follower {
	f := newFollower(ctx, o, "no server has answered yet")
	return f.start(&replication{f: f, found: foundMaster{position: lineage.Position{ID: o.ReplID}}})
}

// replication is the finder that asks the servers for their roles.
type replication struct {
	f       *Follower
	asking  bool
	found   foundMaster
	problem string
}

// foundMaster is a master as it has last described itself.
type foundMaster struct {
	address   string
	position  lineage.Position
	dataset   string
	replicas  []string
	rival     string    // a seed that is a master, too; "" if there is none
	checkedAt time.Time // when the seeds were asked about that
}

const (
	chainMax    = 8 // replicas of replicas that are followed to their master
	rivalsEvery = 10 * time.Second
)

func (r *replication) round(bool) {
	if r.asking {
		return
	}
	r.asking = true
	go func(last foundMaster) {
		found, err := r.search(last)
		r.f.post(func() {
			r.asking = false
			if err != nil {
				r.problem = "no master is known: " + err.Error()
				return
			}
			if last.address != "" && found.address != last.address {
				r.f.logf(logx.LevelNotice, "the master is %s now", found.address)
			}
			r.found, r.problem = found, ""
			if found.rival != "" {
				r.problem = fmt.Sprintf("%s is followed, but %s is a master, too: make the outdated one a replica", found.address, found.rival)
			}
		})
	}(r.found)
}

func (r *replication) findings() findings {
	return findings{ready: r.found.address != "", problem: r.problem, groups: []group{{name: r.f.options.Seeds[0], master: r.found.address, askOwn: true}}}
}

// search returns the present master, or the first error. It runs on a goroutine of its own.
func (r *replication) search(last foundMaster) (found foundMaster, first error) {
	candidates := r.f.options.Seeds
	if last.address != "" {
		candidates = slices.Concat([]string{last.address}, last.replicas, candidates)
	}
	for _, start := range candidates {
		address, info, err := r.masterOf(start)
		if err != nil {
			first = cmp.Or(first, err)
			continue
		}
		master := foundMaster{address, info.Position, info.Identity.Dataset, info.OnlineReplicas(), last.rival, last.checkedAt}
		continues := !last.position.Known() || info.Position.Continues(last.position.ID)
		inPlace := last.address != "" && (start == last.address || address != start) // at the master's address, or followed by a replica
		if (continues || inPlace) && !info.Identity.ForeignTo(last.dataset) {
			found = master
			break
		}
		// At the start any master is better than none. So is a foreign one in the master's place, since the replicas follow it, too.
		if found.address == "" && (last.address == "" || continues || inPlace) {
			found = master
		}
	}
	if found.address == "" {
		return found, cmp.Or(first, errors.New("the masters that answer have other data"))
	}
	if found.address != last.address || !within(found.checkedAt, rivalsEvery) {
		found.rival, found.checkedAt = r.rivalOf(found), time.Now()
	}
	return found, nil
}

// rivalOf returns a seed that is another master, or "".
func (r *replication) rivalOf(master foundMaster) string {
	for _, seed := range r.f.options.Seeds {
		if seed == master.address {
			continue
		}
		if address, info, err := r.masterOf(seed); err == nil && address == seed && info.Position.OtherStream(master.position) {
			return seed
		}
	}
	return ""
}

// masterOf follows the replication links from a server, and returns the master with its INFO replication.
func (r *replication) masterOf(address string) (string, nodeinfo.Status, error) {
	for range chainMax {
		c, err := r.f.options.DialServer(r.f.ctx, address)
		var info nodeinfo.Status
		if err == nil {
			info, err = client.AskStatus(c.Do, "replication")
			_ = c.Close() // nothing is left to send
		}
		if err != nil {
			return "", nodeinfo.Status{}, fmt.Errorf("%s: %s", address, client.Reason(err))
		}
		if info.IsMaster() {
			return address, info, nil
		}
		if info.Link.Host == "" {
			break
		}
		address = client.Address(info.Link.Host, info.Link.Port)
	}
	return "", nodeinfo.Status{}, errors.New(address + " is a replica, and so is its master")
}
