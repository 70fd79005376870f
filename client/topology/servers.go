package topology

import "context"

// FollowServers follows masters that never change, those of Options.Seeds: it only finds their replicas. It returns at
// once.
func FollowServers(ctx context.Context, o Options) *Follower {
	var all servers
	for _, address := range o.Seeds {
		all = append(all, group{name: address, master: address, askOwn: true})
	}
	return newFollower(ctx, o, "").start(all)
}

// servers is the finder of fixed masters.
type servers []group

func (servers) round(bool) {}

func (s servers) findings() findings { return findings{ready: true, groups: s} }
