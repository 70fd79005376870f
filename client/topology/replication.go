package topology

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"kvorum/base/logx"
	"kvorum/client"
)

// FollowReplication follows the master of the servers Options.Seeds, where no Sentinel names it: the servers' own roles decide. A
// master stays for as long as it says that it is one. While it does not answer, another server replaces it that has continued its
// replication history, or that one of its replicas follows. It returns at once.
func FollowReplication(ctx context.Context, o Options) *Follower {
	f := newFollower(ctx, o, "no server has answered yet")
	return f.start(&replication{f: f})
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
	address  string
	id       string // master_replid
	replicas []string
}

const chainMax = 8 // replicas of replicas that are followed to their master

func (r *replication) round(bool) {
	if r.asking {
		return
	}
	r.asking = true
	go func(last foundMaster) {
		found, err := r.search(last)
		r.f.post(func() {
			if r.asking = false; err != nil {
				r.problem = "no master is known: " + err.Error()
				return
			}
			if last.address != "" && found.address != last.address {
				r.f.logf(logx.LevelNotice, "the master is %s now", found.address)
			}
			r.found, r.problem = found, ""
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
		related := last.address == "" || start == last.address || address != start || info["master_replid"] == last.id || info["master_replid2"] == last.id
		if err == nil && related {
			return foundMaster{address, info["master_replid"], OnlineReplicas(info)}, nil
		}
		if first == nil {
			first = err
		}
	}
	return found, first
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
