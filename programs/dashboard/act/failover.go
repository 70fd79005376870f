package act

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/reach"
	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/base/lineage"
	"kvorum/base/num"
	"kvorum/client"
	"kvorum/client/topology"
)

// catchUpMost is how long a master holds its writers while the chosen replica gets the last changes.
const catchUpMost = 10 * time.Second

func (p *planner) failover() error {
	g, err := p.group()
	if err != nil {
		return err
	}
	if p.picture.Misled() != nil {
		return p.picture.MustBeOne()
	}
	old, heir := p.picture.Node(g.Master), p.picture.Successor(g)
	if p.To != "" {
		if heir = p.picture.Node(p.To); !slices.Contains(g.Replicas, p.To) || !heir.Works() {
			heir = nil
		}
	}
	if heir == nil {
		return text.Say("error.heir", g.Master)
	}
	if len(g.Sentinels) == 0 {
		p.request.To = heir.Address // Recheck must assess this replica, even if another is the best by then
	}
	alive := old.State != survey.Silent && !old.Failed
	emptied := alive && len(g.Sentinels) == 0 && !p.picture.Cluster && p.hasLastCopy(old, heir)
	if err := p.risksOfFailover(g, heir, alive && !emptied); err != nil { // an empty master hands nothing over
		return err
	}
	if !p.picture.Cluster {
		p.risksOfLastCopy(g, old)
	}
	promoted := func(ctx context.Context) (bool, error) {
		info, err := p.info(ctx, heir.Address)
		return info.IsMaster(), err
	}
	switch {
	case len(g.Sentinels) > 0:
		return p.failoverBySentinel(g)
	case p.picture.Cluster:
		if err := p.failoverInCluster(old, heir, alive); err != nil {
			return err
		}
	case emptied && (old.Promises || heir.Promises): // REPLICAOF NO ONE may begin an election, which another member wins
		return text.Say("error.heir.last", old.Address, heir.Address)
	case emptied:
		p.send(text.Say("step.promote", heir.Address), heir.Address, []string{"REPLICAOF", "NO", "ONE"})
		if err := p.follow(old.Address, heir.Address); err != nil {
			return err
		}
	case alive:
		if err := p.checkHandover(old, heir); err != nil {
			return err
		}
		promoted = p.unlessAborted(old.Address, promoted)
		host, port := reach.Split(p.listedAs(old.Address, heir.Address))
		p.send(text.Say("step.handover", old.Address, heir.Address), old.Address, topology.ReplicationFailover(host, port, catchUpMost))
	case old.HasMember(heir):
		p.send(text.Say("step.elect", heir.Address), heir.Address, []string{"REPLICAOF", "NO", "ONE"})
	default:
		p.risk("risk.two", old.Address)
		p.send(text.Say("step.promote", heir.Address), heir.Address, []string{"REPLICAOF", "NO", "ONE"})
	}
	p.await(text.Say("step.await.master", heir.Address), promoted)
	if p.picture.Cluster {
		return nil
	}
	return p.followHeir(g, old, heir, alive)
}

// followHeir adds the steps after a promotion without Sentinels or a cluster: the other replicas follow, and all save their roles.
func (p *planner) followHeir(g *survey.Group, old, heir *survey.Node, alive bool) error {
	p.maybeRewrite(heir.Address, heir.HasFile, p.Login) // at once, because a later step may fail
	var changed []string
	answering := p.answering(g.Replicas)
	for _, address := range g.Replicas {
		switch n := p.picture.Node(address); {
		case n == heir || n.Master != old.Address:
		case slices.Contains(answering, address):
			if !n.Promises { // members of a group follow the winner by themselves
				if err := p.follow(address, heir.Address); err != nil {
					return err
				}
			}
			changed = append(changed, address)
		case !n.Promises:
			p.risk("risk.stranded", address, old.Address, heir.Address)
		}
	}
	if alive {
		changed = append(changed, old.Address)
	} else {
		p.risk("risk.leftover", old.Address)
	}
	for _, address := range changed {
		p.maybeRewrite(address, p.picture.Node(address).HasFile, p.Login)
	}
	p.riskOfUnknownSentinels(heir.Address, old.Address)
	p.risk("risk.clients", heir.Address)
	return nil
}

// checkHandover returns why a plain FAILOVER from old to heir cannot succeed, or nil.
func (p *planner) checkHandover(old, heir *survey.Node) error {
	if err := p.mustReach(old.Address, heir.Address); err != nil {
		return err
	}
	// The old master asks for the promotion as a replica of heir. With min-sync-replicas it does not, and has further credentials.
	if !old.Promises && p.lockedOut(old.Address, heir.Address) {
		return text.Say("error.heir.auth", old.Address, heir.Address)
	}
	if _, err := p.info(p.ctx, heir.Address); client.IsReply(err, "WRONGPASS", "NOAUTH") { // the action could not see the promotion
		return err
	}
	replicatesWithTLS := func(n *survey.Node) string { return p.settings(n.Address, "tls-replication")["tls-replication"] }
	if p.Login.TLS != nil && replicatesWithTLS(old) == "no" && replicatesWithTLS(heir) == "yes" {
		return text.Say("error.heir.tls", old.Address, heir.Address)
	}
	return p.checkCatchUp(old, heir)
}

// hasLastCopy reports whether a replica keeps its data, and does not replicate, because its master has come back empty.
// The link may still seem to be up. A master that was flushed has kept its replication ID.
func (p *planner) hasLastCopy(master, replica *survey.Node) bool {
	own, ownErr := p.info(p.ctx, master.Address)
	info, err := p.info(p.ctx, replica.Address)
	if err != nil || ownErr != nil || master.HasMember(replica) {
		return false
	}
	staysEmpty := own.Keys() == 0 && !own.Persistence.Loading && !own.Recovering
	return staysEmpty && info.Keys() > 0 && lineage.Compare(info.Position, own.Position) == lineage.Unrelated
}

// risksOfLastCopy names what is lost and what comes back when a replica replaces a master that is empty, or was when it was last seen,
// or whose replicas have unrelated data.
func (p *planner) risksOfLastCopy(g *survey.Group, old *survey.Node) {
	keeps := func(address string) bool {
		if old.State != survey.Silent {
			return p.hasLastCopy(old, p.picture.Node(address))
		}
		had, known := p.keysOf(old)
		has, _ := p.keysOf(p.picture.Node(address)) // it answers
		return has > 0 && (known && had == 0 || p.picture.Node(address).Waited())
	}
	revives := slices.ContainsFunc(p.answering(g.Replicas), keeps)
	if !revives && (old.State != survey.Silent || !p.haveSeveralHistories(p.answering(g.Replicas))) {
		return
	}
	var copies []string
	for _, address := range g.Replicas {
		keys := "?"
		if n := p.picture.Node(address); n.State == survey.Answers {
			count, _ := p.keysOf(n) // it answers
			keys = strconv.FormatInt(count, 10)
		}
		copies = append(copies, address+": "+keys)
	}
	if revives {
		p.risk("risk.revived", old.Address)
	}
	p.risk("risk.copies", old.Address, strings.Join(copies, ", "))
	if len(g.Sentinels) > 0 {
		p.risk("risk.copies.choice")
	}
	for _, n := range p.picture.FormerReplicas(g) {
		p.risk("risk.former", n.Address, old.Address)
	}
}

// haveSeveralHistories reports whether some servers have keys from replication histories whose offsets cannot be compared.
func (p *planner) haveSeveralHistories(addresses []string) bool {
	var first lineage.Position
	for _, address := range addresses {
		info, _ := p.info(p.ctx, address) // no keys after an error
		switch {
		case info.Keys() == 0:
		case !first.Known():
			first = info.Position
		case lineage.Compare(first, info.Position) == lineage.Unrelated:
			return true
		}
	}
	return false
}

// unlessAborted returns a condition for await that also ends, with an error, when master has aborted its FAILOVER. A FAILOVER that
// succeeds leaves it a replica.
func (p *planner) unlessAborted(master string, promoted func(context.Context) (bool, error)) func(context.Context) (bool, error) {
	return func(ctx context.Context) (bool, error) {
		done, err := promoted(ctx)
		if done {
			return true, err
		}
		info, _ := p.info(ctx, master) // a master that does not answer is asked again
		if info.IsMaster() && !info.MayBeFailingOver() {
			return true, text.Say("error.aborted", master)
		}
		return false, err
	}
}

func (p *planner) follow(replica, master string) error {
	master = p.addressFor(replica, master)
	host, port := reach.Split(master)
	p.send(text.Say("step.follow", replica, master), replica, []string{"REPLICAOF", host, port})
	return p.mustReach(replica, master)
}

// addressFor returns the address of a server that another one is to be told.
func (p *planner) addressFor(from, to string) string {
	if other := p.picture.ReachableAt(to); other != to && reach.IsRemote(p.ctx, from) {
		return other
	}
	return to
}

// listedAs returns the address by which a master knows its replica. The picture has another one for a loopback address of a remote host.
func (p *planner) listedAs(master, replica string) string {
	info, _ := p.info(p.ctx, master) // without it the picture's address is the best
	for _, address := range replicasIn(info) {
		if reach.NamedBy(p.ctx, master, address) == replica {
			return address
		}
	}
	return replica
}

// mustReach returns an error if a server on another host would be told a loopback address, which there leads to another server.
func (p *planner) mustReach(from, to string) error {
	if host, _ := reach.Split(to); reach.IsLoopback(host) && reach.IsRemote(p.ctx, from) {
		return text.Say("error.loopback", from, to)
	}
	return nil
}

// mustSuitSentinels returns an error if the Sentinels of a group know one of its servers by a loopback address, and a new server is on
// another host. They would pass that address on to it.
func (p *planner) mustSuitSentinels(g *survey.Group, address string) error {
	hostOf := func(address string) string {
		if !reach.IsRemote(p.ctx, address) {
			return ""
		}
		host, _ := reach.Split(address)
		return host
	}
	for _, sentinel := range p.answering(g.Sentinels) {
		if hostOf(sentinel) == hostOf(address) {
			continue
		}
		master, _, _ := topology.AskMaster(p.at(p.ctx, sentinel), watchedName(g)) // "" is no loopback address
		hosts := []string{master}
		replicas, _ := reach.Once(p.ctx, sentinel, p.Login, "SENTINEL", "SLAVES", watchedName(g)) // the person may lack the permission
		for _, e := range replicas.Elems {
			hosts = append(hosts, topology.ParseInstance(e).Host)
		}
		if at := slices.IndexFunc(hosts, reach.IsLoopback); at >= 0 {
			return text.Say("error.loopback.sentinel", address, sentinel, hosts[at])
		}
	}
	return nil
}

// risksOfFailover names what a failover can do in any kind of deployment. alive says that the master is up. It returns an error if
// Sentinels have no replica to choose, or if the chosen replica would stop the writes of a master that is up.
func (p *planner) risksOfFailover(g *survey.Group, heir *survey.Node, alive bool) error {
	old := p.picture.Node(g.Master)
	heirs := []*survey.Node{heir}
	if len(g.Sentinels) > 0 { // they make their own choice
		var first *survey.Node
		heirs, first = p.sentinelHeirs(g)
		heir = cmp.Or(first, heir)
	}
	if len(heirs) == 0 {
		return text.Say("error.heir", g.Master)
	}
	for _, n := range heirs {
		if !p.failsToSave(n) {
			continue
		}
		if alive && len(g.Sentinels) == 0 { // outside of a cluster the old master would wait for it as a replica, too
			return text.Say("error.disk", n.Address)
		}
		p.risk("risk.disk", n.Address)
	}
	// A member of the master's min-sync-replicas group first gets every acknowledged write.
	outsiders := slices.DeleteFunc(slices.Clone(heirs), old.HasMember)
	switch {
	case len(outsiders) == 0:
	case !alive:
		p.risk("risk.writes", old.Address)
		p.risksOfLostKeys(old, outsiders...)
	case len(g.Sentinels) > 0: // whether the master will swap roles cannot be known, and a Sentinel promotes the replica in any case
		p.risk("risk.sentinel.writes", old.Address)
		p.risksOfLostKeys(old, outsiders...)
	}
	for _, n := range heirs {
		if alive || !old.HasMember(n) {
			p.risksOfOlderData(g, n, !alive && n == heir)
		}
		p.risksOfPromotion(g, n)
	}
	p.risksOfUsers(old, heirs, rulesCache{})
	p.riskOfEndpoint(old, heir)
	for _, proxy := range p.picture.PinnedTo(old) {
		p.risk("risk.proxy.failover", proxy.Address, old.Address)
	}
	return nil
}

// failsToSave reports whether a server rejects writes because of an error of its disk. It then rejects PING, too, also as a replica.
func (p *planner) failsToSave(n *survey.Node) bool {
	_, err := p.at(p.ctx, n.Address).Call("PING")
	return client.IsReply(err, "MISCONF")
}

// risksOfLostKeys shows the key counts of a master, and of the replicas that may replace it without catching up first.
func (p *planner) risksOfLostKeys(old *survey.Node, heirs ...*survey.Node) {
	had, known := p.keysOf(old)
	p.counts[old.Address] = keyCount{had, neither}
	for _, heir := range heirs {
		has, _ := p.keysOf(heir) // an heir has answered
		p.counts[heir.Address] = keyCount{has, shrinking}
		if known && has >= had-had/10 { // counts that change together are replication at work
			p.counts[heir.Address] = keyCount{has, neither}
		} else if known {
			p.counted(old.Address, had)
		}
		if known {
			p.risk("risk.keys", old.Address, had, heir.Address, has)
		} else {
			p.risk("risk.keys.unknown", old.Address, heir.Address, has)
		}
		p.risksOfOtherData(old, heir)
	}
}

// risksOfOlderData names the replicas that have more data than heir, and lose it when they follow heir. It asks the servers, because
// the picture may be from before a restart. Without byOffset it names only replicas with data from another history, such as the one that
// their master had before it came back empty.
func (p *planner) risksOfOlderData(g *survey.Group, heir *survey.Node, byOffset bool) {
	own, err := p.info(p.ctx, heir.Address)
	if err != nil {
		p.riskOfUnreadHeir(heir)
		return
	}
	for _, address := range p.answering(g.Replicas) {
		if address == heir.Address {
			continue
		}
		other, err := p.info(p.ctx, address)
		if err != nil {
			p.risk("risk.heir.unknown", address, heir.Address)
			continue
		}
		// With the same replication ID the offset tells all: fewer keys at a higher offset are deletions.
		moreKeys := other.Position.OtherStream(own.Position) && other.Keys() > own.Keys()
		unrelated := lineage.Compare(other.Position, own.Position) == lineage.Unrelated // where that is unknown, offsets count
		ahead := other.Link.Offset > own.Link.Offset && (other.Keys() > 0 || !unrelated)
		if (byOffset && ahead) || moreKeys {
			p.risk("risk.heir.behind", address, other.Keys(), heir.Address, own.Keys())
		}
	}
}

// risksOfPromotion names the settings that do no harm while heir is a replica, and will when it is the master of its group.
func (p *planner) risksOfPromotion(g *survey.Group, heir *survey.Node) {
	old := p.picture.Node(g.Master)
	followers := slices.DeleteFunc(p.answering(append([]string{g.Master}, g.Replicas...)), func(address string) bool {
		return address == heir.Address || address != g.Master && p.picture.Node(address).Master != g.Master
	})
	for _, address := range followers {
		if p.lockedOut(address, heir.Address) {
			p.risk("risk.heir.auth", address, heir.Address)
		}
	}
	if !heir.Promises && p.picture.HasSyncGroup(g) {
		p.risk("risk.heir.outsider", heir.Address, g.Master)
	}
	if old.State == survey.Silent {
		p.riskOfWeakerPersistenceThanDead(old, heir.Address, followers)
	} else {
		p.riskOfWeakerPersistence(heir.Address, old.Address)
		p.riskOfOldVersion(old, heir)
	}
	// A cache is always at its limit, so the master's own limit is no news.
	neverEvicts := func(n *survey.Node) bool {
		return n.State != survey.Silent && p.settings(n.Address, "maxmemory-policy")["maxmemory-policy"] == "noeviction"
	}
	used, limit := p.memoryOf(heir)
	_, oldLimit := p.memoryOf(old)
	if limit > 0 && limit <= used && (oldLimit == 0 || limit < oldLimit || neverEvicts(old) && !neverEvicts(heir)) {
		p.risk("risk.maxmemory.replica", heir.Address, num.HumanBytes(used), num.HumanBytes(limit))
	}
	p.riskOfFewReplicas(heir.Address, p.picture.Where(func(n *survey.Node) bool { return slices.Contains(followers, n.Address) }))
}

// riskOfOldVersion warns if the master has sent writes that the replica's version cannot apply. Its offset does not show that.
func (p *planner) riskOfOldVersion(master, heir *survey.Node) {
	info, _ := p.info(p.ctx, master.Address) // nothing is known about a master that does not answer
	for entry := range strings.SplitSeq(info.Backlog.TooOld, ",") {
		address, _, _ := strings.Cut(entry, " ") // the version follows
		if address != "" && p.picture.Resolve(address) == heir {
			p.risk("risk.heir.old", heir.Address, master.Address)
		}
	}
}

// lockedOut reports whether a master rejects the credentials with which a server would replicate from it. They are tried, because the
// master's password need not be its requirepass.
func (p *planner) lockedOut(replica, master string) bool {
	v, err := reach.Once(p.ctx, replica, p.Login, "CONFIG", "GET", "master*")
	own := client.Fields(v)
	password, readable := own["masterauth"]
	if err != nil || !readable {
		return false
	}
	_, err = reach.Once(p.ctx, master, client.Dialer{User: own["masteruser"], Password: password, TLS: p.Login.TLS}, "PING")
	return client.IsReply(err, "NOAUTH", "WRONGPASS", "ERR AUTH")
}

// riskOfFewReplicas warns if a master needs more replicas for writes than it is about to have.
func (p *planner) riskOfFewReplicas(master string, replicas []*survey.Node) {
	s := p.settings(master, "min-replicas-to-write", "min-replicas-max-lag", "min-sync-replicas")
	members := slices.DeleteFunc(slices.Clone(replicas), func(n *survey.Node) bool { return !n.Promises })
	switch {
	case int64(len(members)) < s.Number("min-sync-replicas"): // only replicas that have the setting count for it
		p.risk("risk.replicas", master, len(members))
	case s.Number("min-replicas-max-lag") > 0 && int64(len(replicas)) < s.Number("min-replicas-to-write"): // a lag of 0 turns it off
		p.risk("risk.replicas", master, len(replicas))
	}
}

// riskOfNoSpare warns if a master needs all the replicas that it is about to have.
func (p *planner) riskOfNoSpare(master string, replicas []*survey.Node) {
	s := p.settings(master, "min-replicas-to-write", "min-replicas-max-lag", "min-sync-replicas")
	members := slices.DeleteFunc(slices.Clone(replicas), func(n *survey.Node) bool { return !n.Promises })
	switch {
	case len(members) > 0 && int64(len(members)) == s.Number("min-sync-replicas"):
		p.risk("risk.no.spare", master, len(members))
	case len(replicas) > 0 && s.Number("min-replicas-max-lag") > 0 && int64(len(replicas)) == s.Number("min-replicas-to-write"):
		p.risk("risk.no.spare", master, len(replicas))
	}
}

func (p *planner) failoverInCluster(old, heir *survey.Node, alive bool) error {
	p.riskOfOpenSlots(old, heir)
	voters := p.picture.Holders()
	working := slices.DeleteFunc(slices.Clone(voters), func(g *survey.Group) bool { return !p.picture.Node(g.Master).Works() })
	switch {
	case len(working) <= len(voters)/2:
		p.risk("risk.takeover")
		if alive && !old.HasMember(heir) { // failover has named the loss for a master that is down
			p.risk("risk.takeover.writes", old.Address)
			p.risksOfLostKeys(old, heir)
		}
		p.send(text.Say("step.promote", heir.Address), heir.Address, topology.ClusterFailover(topology.Takeover))
	case alive:
		if err := p.checkCatchUp(old, heir); err != nil {
			return err
		}
		p.send(text.Say("step.handover", old.Address, heir.Address), heir.Address, topology.ClusterFailover(topology.Coordinated))
	default:
		p.send(text.Say("step.promote", heir.Address), heir.Address, topology.ClusterFailover(topology.Force))
	}
	return nil
}

func (p *planner) failoverBySentinel(g *survey.Group) error {
	if p.To != "" {
		return text.Say("error.choice")
	}
	sentinels := p.answering(g.Sentinels)
	if len(sentinels) == 0 {
		return text.Say("error.sentinels")
	}
	asked := sentinels[0]
	old, err := p.masterNamedBy(p.ctx, asked, g)
	if err != nil {
		return err
	}
	for _, address := range append([]string{g.Master}, g.Replicas...) { // Sentinels send CONFIG REWRITE themselves
		if n := p.picture.Node(address); n.State == survey.Answers && !n.HasFile {
			p.withoutFile = append(p.withoutFile, address)
		}
	}
	p.riskOfRefusal(asked, g)
	p.send(text.Say("step.sentinel.failover", asked, g.Master), asked, topology.SentinelFailover(watchedName(g)))
	p.await(text.Say("step.await.switch"), func(ctx context.Context) (bool, error) {
		now, err := p.masterNamedBy(ctx, asked, g)
		return now != "" && now != old, err
	})
	return nil
}

// masterNamedBy returns the address to which a Sentinel sends the clients of a group, or "".
func (p *planner) masterNamedBy(ctx context.Context, sentinel string, g *survey.Group) (string, error) {
	host, port, err := topology.AskMaster(p.at(ctx, sentinel), watchedName(g))
	return reach.NamedBy(ctx, sentinel, reach.Join(host, port)), err
}

// currentMaster returns the master of a group according to the Sentinel with the highest epoch; without one, the picture's. The picture
// may have the old master until a failover has reconfigured all replicas, and that server may call itself a master for even longer.
func (p *planner) currentMaster(ctx context.Context, g *survey.Group) *survey.Node {
	master, highest := p.picture.Node(g.Master), int64(-1)
	for _, sentinel := range p.answering(g.Sentinels) {
		// The epoch is read first, so the address is at least as new.
		v, err := reach.Once(ctx, sentinel, p.Login, "SENTINEL", "MASTER", watchedName(g))
		epoch := topology.ParseInstance(v).Epoch
		if err != nil || epoch <= highest {
			continue
		}
		address, _ := p.masterNamedBy(ctx, sentinel, g) // "" is no node
		if n := p.picture.Resolve(address); n != nil {
			master, highest = n, epoch
		}
	}
	return master
}
