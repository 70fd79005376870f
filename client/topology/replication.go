package topology

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"kvorum/base/logx"
	"kvorum/client"
)

// FollowReplication follows the master of the servers Options.Seeds, where no Sentinel names it: the servers' own roles decide. A
// master stays for as long as it says that it is one. While it does not answer, another server replaces it that has continued its
// replication history, or that one of its replicas follows. It returns at once.
func FollowReplication(ctx context.Context, o Options) *Follower {
	f := newFollower(ctx, o, "no server has answered yet")
	return f.start(&replication{f: f, found: foundMaster{id: o.History}})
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
	id        string // master_replid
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
		master := foundMaster{address, info["master_replid"], OnlineReplicas(info), last.rival, last.checkedAt}
		continues := last.id == "" || master.id == last.id || info["master_replid2"] == last.id
		if continues || last.address != "" && (start == last.address || address != start) {
			found = master
			break
		}
		if last.address == "" && found.address == "" { // at the start any master is better than none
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
		if address, info, err := r.masterOf(seed); err == nil && address == seed && info["master_replid"] != master.id {
			return seed
		}
	}
	return ""
}

// masterOf follows the replication links from a server, and returns the master with its INFO replication.
func (r *replication) masterOf(address string) (string, client.Info, error) {
	for range chainMax {
		c, err := r.f.options.DialServer(r.f.ctx, address)
		var info client.Info
		if err == nil {
			info, err = client.AskInfo(c.Do, "replication")
			_ = c.Close() // nothing is left to send
		}
		if err != nil {
			return "", nil, fmt.Errorf("%s: %s", address, client.Reason(err))
		}
		if info["role"] == "master" {
			return address, info, nil
		}
		if info["master_host"] == "" {
			break
		}
		address = client.Address(info["master_host"], int(info.Number("master_port")))
	}
	return "", nil, errors.New(address + " is a replica, and so is its master")
}

// OnlineReplicas returns the addresses of the replicas that a server lists as online in INFO replication.
func OnlineReplicas(info client.Info) (addresses []string) {
	for _, r := range info.Numbered("slave") {
		if port, _ := strconv.Atoi(r["port"]); port > 0 && r["state"] == "online" { // a tool that reads the stream has no port
			addresses = append(addresses, client.Address(r["ip"], port))
		}
	}
	return addresses
}
