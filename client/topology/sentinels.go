package topology

// Every round asks all Sentinels about all masters. A Sentinel that announces a failover is asked at once.
//
//	reports of the Sentinels ──highest config-epoch──► chosen ──ROLE does not say replica──► told
//
// No master is told while the Sentinels find an unrelated server at the chosen address. One Sentinel's finding does not count against
// that of another, for which a host name may resolve differently.
//
// A deployment that was set up anew has low epochs, and so has a Sentinel that is behind. They differ in that the
// Sentinel that is behind does not hear the majority of the others: their hello messages would bring it up to date.

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"kvorum/base/logx"
	"kvorum/client"
)

const (
	sentinelsMax = 64                     // Sentinels that are asked; further ones are not learned
	startMax     = time.Second            // how long the first view waits for Sentinels that hang
	roleMax      = 100 * time.Millisecond // how long a new master may take to answer ROLE before it is told anyway
	noEpoch      = -1                     // lower than every epoch
)

// FollowSentinels follows the masters Options.Names, about which it asks the Sentinels Options.Seeds and those that
// they know. If no seed answers at the start, it asks the Sentinels of Options.Memory, and meanwhile uses the masters of that
// Memory, or else the addresses Options.Known where ROLE says master. It returns at once.
func FollowSentinels(ctx context.Context, o Options) *Follower {
	f := newFollower(ctx, o, "the Sentinels have not answered yet")
	all := &sentinels{f: f, began: time.Now()}
	for _, address := range o.Seeds {
		all.list = append(all.list, &sentinel{source: f.newSource("Sentinel", address, o.DialSentinel), isSeed: true})
	}
	if !slices.ContainsFunc(o.Seeds, func(seed string) bool { return slices.Contains(o.Memory.Seeds, seed) }) {
		o.Memory = Memory{}
	}
	all.reserve = o.Memory.Sentinels
	for i, name := range o.Names {
		w := &watch{wanted: wanted{name: name}, epoch: noEpoch}
		if i < len(o.Known) {
			w.known = o.Known[i]
		}
		for _, m := range o.Memory.Masters {
			if m.Name == name && m.Known == w.known { // an operator who has changed the address may know better
				w.name, w.recalled = m.Called, m
			}
		}
		all.watches = append(all.watches, w)
	}
	return f.start(all)
}

// sentinels is the finder that asks Sentinels.
type sentinels struct {
	f       *Follower
	list    []*sentinel // the seeds come first
	watches []*watch    // in the order of Options.Names

	reserve []KnownSentinel // those of Options.Memory, until it is known whether a seed answers

	began    time.Time
	answered bool // a Sentinel has answered since the start
	waited   bool // the first answers are in, or are no longer waited for
	ready    bool // the first view may be told
}

// sentinel is one Sentinel.
type sentinel struct {
	*source
	isSeed   bool
	listedID string    // the ID with which other Sentinels list this one
	listedAt time.Time // when another Sentinel has last listed this one
	reports  []report  // what the Sentinel has said last, one report for each watch

	thoroughPending bool               // a regular round has begun since the newest question, so the next one is thorough
	again           bool               // the Sentinel has announced something since the open question was sent
	unsubscribe     context.CancelFunc // ends the subscription; nil without one
	refused         bool               // the Sentinel has refused a subscription, which is in the log
}

// watch is one master that is followed.
type watch struct {
	wanted
	epoch    int64     // config-epoch of chosen
	chosen   string    // address that the Sentinels name
	foreign  bool      // they have found an unrelated server at chosen
	doubted  time.Time // since when chosen is contradicted by all Sentinels that answer; else zero
	replicas []string
	recalled NamedMaster // what the Sentinels have said to an earlier Follower; it counts until they say more

	redirected bool // recalled has said that it is a replica of known, which has not answered since

	master    string    // address that is told
	check     *source   // is being asked for its ROLE; else nil
	checkedAt time.Time // when the newest ROLE was sent
	checked   bool      // a question for a ROLE has ended since the start
	isReplica bool      // the newest ROLE of chosen has said replica
}

func (all *sentinels) round(urgent bool) {
	all.forget()
	for _, s := range all.list {
		s.thoroughPending = s.thoroughPending || !urgent
		if s.mayAsk(urgent) {
			all.ask(s)
		}
	}
	all.waited = all.waited || !within(all.began, startMax)
	all.decide()
}

// forget stops asking the Sentinels that were learned and are no longer listed. Only a Sentinel that answers and
// watches one of the masters can list another one.
func (all *sentinels) forget() {
	for i, s := range all.list {
		couldList := func(other *sentinel) bool { return other != s && other.fresh() && other.knowsAny() }
		if !s.isSeed && !within(s.listedAt, forgetAfter) && slices.ContainsFunc(all.list, couldList) {
			s.close()
			all.list = slices.Delete(all.list, i, i+1)
			return // one in each round is enough
		}
	}
}

// ask asks a Sentinel about all masters. A thorough question is also about replicas and other Sentinels.
func (all *sentinels) ask(s *sentinel) {
	thorough := s.thoroughPending || s.reports == nil
	q := question{ctx: s.ctx, resolver: all.f.options.Resolver, thorough: thorough, replicas: all.f.options.Replicas || all.f.options.Candidates}
	for _, w := range all.watches {
		q.wanted = append(q.wanted, w.wanted)
	}
	q.before = s.reports
	s.again, s.thoroughPending = false, false
	ask(s.source, q.put, func(a answer, err error) {
		if err == nil && !s.isSeed && a.id != "" && a.id != s.listedID {
			err = errForeignSentinel
		}
		if s.note(err) {
			all.accept(s, a, thorough)
		} else {
			s.reports = nil
			if s.unsubscribe != nil { // the connection of the subscription may be dead, too
				s.unsubscribe()
			}
		}
		all.waited = all.waited || !slices.ContainsFunc(all.list, func(s *sentinel) bool { return s.isSeed && s.problem == "" && s.answeredAt.IsZero() })
		all.decide()
		if s.again {
			all.ask(s)
		}
	})
}

// accept keeps the answer of a Sentinel, and learns the other Sentinels from it.
func (all *sentinels) accept(s *sentinel, a answer, thorough bool) {
	s.reports = a.reports
	if !all.answered {
		all.answered = true
		all.f.after(startGrace, func() { all.waited = true; all.decide() })
	}
	if thorough && s.unsubscribe == nil {
		all.subscribe(s)
	}
	for _, p := range a.peers {
		at := slices.IndexFunc(all.list, func(other *sentinel) bool { return other.address == p.address })
		if at >= 0 {
			all.list[at].listedID, all.list[at].listedAt = p.id, time.Now()
		} else {
			all.learn(KnownSentinel{p.address, p.id})
		}
	}
}

// learn begins to ask a Sentinel, unless it is asked already.
func (all *sentinels) learn(k KnownSentinel) {
	if len(all.list) >= sentinelsMax || slices.ContainsFunc(all.list, func(s *sentinel) bool { return s.address == k.Address }) {
		return
	}
	learned := &sentinel{source: all.f.newSource("Sentinel", k.Address, all.f.options.DialSentinel), listedID: k.ID, listedAt: time.Now()}
	all.list = append(all.list, learned)
	all.ask(learned)
}

// subscribe listens to the announcements of a Sentinel, until the connection ends.
func (all *sentinels) subscribe(s *sentinel) {
	ctx, cancel := context.WithCancel(s.ctx)
	s.unsubscribe = cancel
	announced := func() {
		s.again = true
		if !s.busy && s.ctx.Err() == nil {
			all.ask(s)
		}
	}
	go func() {
		refused := listen(ctx, s.source, func() { all.f.post(announced) })
		cancel()
		all.f.post(func() {
			if refused != nil && !s.refused {
				all.f.logf(logx.LevelWarning, "Sentinel %s refuses SUBSCRIBE, so failovers are noticed later: %v", s.address, refused)
			}
			s.unsubscribe, s.refused = nil, s.refused || refused != nil
		})
	}()
}

func (s *sentinel) knowsAny() bool {
	return slices.ContainsFunc(s.reports, func(r report) bool { return r.master != "" })
}

// decide draws the conclusions from the newest answers.
func (all *sentinels) decide() {
	if !all.waited {
		return
	}
	if !slices.ContainsFunc(all.list, (*sentinel).knowsAny) {
		for _, k := range all.reserve {
			all.learn(k)
		}
	}
	all.reserve = nil
	for i, w := range all.watches {
		var reports []report
		for _, s := range all.list {
			if s.fresh() && s.reports[i].master != "" {
				reports = append(reports, s.reports[i])
			}
		}
		all.choose(w, reports)
		switch {
		case w.foreign:
			all.setMaster(w, "")
		case w.chosen != "" && w.chosen != w.master:
			all.checkRole(w, w.chosen)
		case w.chosen == "" && w.redirected:
			all.checkRole(w, w.known)
		case w.chosen == "" && w.recalled.Address != "":
			if w.master != w.recalled.Address {
				all.checkRole(w, w.recalled.Address)
			}
		case w.chosen == "" && w.known != "" && (!all.answered || w.master != ""):
			all.checkRole(w, w.known)
		}
	}
}

// choose sets the address that the Sentinels name for a master.
func (all *sentinels) choose(w *watch, reports []report) {
	if len(reports) > 0 && !slices.ContainsFunc(reports, func(r report) bool { return r.name == w.name }) {
		if w.chosen != "" && !w.doubt(true) { // the Sentinels that know the name may be away for a moment
			return
		}
		all.f.logf(logx.LevelNotice, "the Sentinels know no master %s, and call the master of %s %s", w.name, w.known, reports[0].name)
		w.name, w.epoch = reports[0].name, noEpoch
	}
	reports = slices.DeleteFunc(reports, func(r report) bool {
		isBehind := w.chosen == "" && r.epoch < w.recalled.Epoch && !r.backed
		return r.name != w.name || isBehind
	})
	for _, r := range reports {
		if r.epoch > w.epoch || r.epoch == w.epoch && w.isReplica && w.check == nil && r.master != w.chosen {
			w.adopt(r)
		}
	}
	confirmed := slices.ContainsFunc(reports, func(r report) bool { return r.master == w.chosen && r.epoch == w.epoch })
	backed := slices.IndexFunc(reports, func(r report) bool { return r.backed })
	if w.doubt(!confirmed && backed >= 0) {
		all.f.logf(logx.LevelWarning, "the Sentinels were reset: the epoch of %s was %d and is %d", w.name, w.epoch, reports[backed].epoch)
		w.adopt(reports[backed])
	}
	if slices.ContainsFunc(reports, func(r report) bool { return r.master == w.chosen }) {
		w.foreign = !slices.ContainsFunc(reports, func(r report) bool { return r.master == w.chosen && !r.foreign })
	}
	if at := slices.IndexFunc(reports, func(r report) bool { return r.master == w.master }); at >= 0 {
		w.replicas = reports[at].replicas
	}
}

func (w *watch) adopt(r report) {
	w.isReplica = w.isReplica && r.master == w.chosen
	w.epoch, w.chosen, w.doubted, w.redirected = r.epoch, r.master, time.Time{}, false
}

// doubt records whether the Sentinels contradict the chosen master now, and reports whether they have done so for
// anewAfter without a break.
func (w *watch) doubt(contradicted bool) bool {
	if !contradicted {
		w.doubted = time.Time{}
	} else if w.doubted.IsZero() {
		w.doubted = time.Now()
	}
	return contradicted && !within(w.doubted, anewAfter)
}

// checkRole asks a server for its role, and makes it the master if the role allows. The word of the Sentinels, also
// a recalled one, counts unless the server says that it is a replica. An address of the file counts only if the server says that it is a master.
func (all *sentinels) checkRole(w *watch, address string) {
	if w.check != nil && w.check.address == address || w.check == nil && (w.isReplica || w.chosen == "") && within(w.checkedAt, urgentInterval) {
		return
	}
	if w.check != nil {
		w.check.close()
	}
	check := all.f.newSource("", address, all.f.options.DialServer)
	w.check, w.checkedAt = check, time.Now()
	conclude := func(answer role, _ error) {
		role := answer.name
		if w.check != check {
			return
		}
		check.close()
		w.check, w.checked = nil, true
		switch {
		case w.foreign:
		case w.chosen == address:
			w.isReplica = role == "slave"
			if !w.isReplica {
				all.setMaster(w, address)
			}
		case w.chosen == "" && address == w.recalled.Address && role == "slave":
			// As after a failback by hand. Any other server may be another application's.
			if address != w.known && namedBy(address, answer.master) == w.known {
				w.redirected, w.checked, w.checkedAt = true, false, time.Time{}
				all.decide()
			}
		case w.chosen == "" && w.redirected:
			w.redirected = false
			if role == "master" {
				all.f.logf(logx.LevelWarning, "%s, the last known master of %s, is now a replica of %s", w.recalled.Address, w.name, address)
				w.recalled.Address = address
				all.setMaster(w, address)
			}
		case w.chosen == "" && (role == "master" || address == w.recalled.Address):
			all.setMaster(w, address)
		case w.chosen == "" && role == "slave":
			all.setMaster(w, "")
		}
	}
	ask(check, askRole, conclude)
	timeout := roleMax
	if w.chosen == "" || w.isReplica { // nobody waits for this server, so a slow answer is better than none
		timeout = startMax
	}
	all.f.after(timeout, func() { conclude(role{}, nil) })
}

// namedBy returns where an address that a server has named is reached: a loopback address means that server's host.
func namedBy(server, address string) string {
	own, _, _ := net.SplitHostPort(server)
	host, port, _ := net.SplitHostPort(address)
	isLoopback := func(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
	if isLoopback(host) && !isLoopback(own) {
		return net.JoinHostPort(own, port)
	}
	return address
}

func (all *sentinels) setMaster(w *watch, address string) {
	switch {
	case address == w.master:
		return
	case address == "":
		all.f.logf(logx.LevelWarning, "%s is no longer the master of %s", w.master, w.name)
	case w.chosen == "" && address == w.recalled.Address:
		all.f.logf(logx.LevelWarning, "the master of %s stays %s until a Sentinel answers", w.name, address)
	case w.chosen == "":
		all.f.logf(logx.LevelWarning, "the master of %s is %s, as the file says, until a Sentinel answers. "+
			"If it is a former master that has restarted, its data is stale, and writes to it will be lost", w.name, address)
	case w.master == "":
		all.f.logf(logx.LevelNotice, "the master of %s is %s", w.name, address)
	default:
		all.f.logf(logx.LevelWarning, "the master of %s is now %s instead of %s (epoch %d)", w.name, address, w.master, w.epoch)
	}
	w.master, w.replicas = address, nil
	if w.chosen != "" {
		all.decide() // for the replicas
	}
}

func (all *sentinels) findings() findings {
	all.ready = all.ready || all.waited && !slices.ContainsFunc(all.watches, func(w *watch) bool { return w.check != nil && !w.checked })
	found := findings{ready: all.ready, problem: all.problem()}
	for i, w := range all.watches {
		found.groups = append(found.groups, group{name: w.name, master: w.master, replicas: w.replicas})
		if w.chosen != "" {
			found.memory.Masters = append(found.memory.Masters, NamedMaster{all.f.options.Names[i], w.known, w.name, w.chosen, w.epoch})
		} else if w.recalled.Address != "" {
			found.memory.Masters = append(found.memory.Masters, w.recalled)
		}
	}
	found.memory.Sentinels = slices.Clone(all.reserve)
	for _, s := range all.list {
		if !s.isSeed {
			found.memory.Sentinels = append(found.memory.Sentinels, KnownSentinel{s.address, s.listedID})
		}
	}
	return found
}

func (all *sentinels) problem() string {
	switch {
	case !all.waited:
		return ""
	case len(all.list) == 0:
		return "there is no Sentinel to ask"
	case !slices.ContainsFunc(all.list, func(s *sentinel) bool { return s.fresh() }):
		return "no Sentinel answers (" + all.list[0].trouble() + ")"
	}
	for i, w := range all.watches {
		if w.foreign {
			return fmt.Sprintf("an unrelated server has the address %s of the master of %s", w.chosen, w.name)
		}
		if w.isReplica {
			return fmt.Sprintf("the Sentinels name %s as the master of %s, but it is a replica", w.chosen, w.name)
		}
		if slices.ContainsFunc(all.list, func(s *sentinel) bool { return s.fresh() && s.reports[i].master != "" }) {
			continue
		}
		if w.known == "" {
			return "the Sentinels know no master " + w.name
		}
		return fmt.Sprintf("the Sentinels know no master %s, and no server at %s", w.name, w.known)
	}
	return ""
}

// role is a reply to ROLE.
type role struct {
	name   string // its first word
	master string // address of a replica's master
}

func askRole(c *client.Conn) (r role, err error) {
	v, err := c.Call("ROLE")
	if err != nil || len(v.Elems) == 0 {
		return r, err
	}
	r.name = string(v.Elems[0].Str)
	if r.name == "slave" && len(v.Elems) > 2 {
		if status, _ := client.AskStatus(c.Do, "replication"); status.Recovering { // without INFO, ROLE counts
			return role{name: "master"}, nil
		}
		r.master = client.Address(string(v.Elems[1].Str), int(v.Elems[2].Int))
	}
	return r, nil
}
