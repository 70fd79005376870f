//go:build portable

package lab

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"kvorum/internal/acked"
)

// The checker of oneserver_test.go. It knows only what the clients have seen, and when servers have failed. It demands no order between
// shards, and accepts any error. Times count from the start of the lab, as in the timeline.

// breach is a way to break the rule.
type breach string

const (
	overtakenSubscribe breach = "overtaken SUBSCRIBE"
	lostMessage        breach = "lost message"
	repeatedMessage    breach = "repeated message"
	reorderedMessage   breach = "reordered message"
	inventedMessage    breach = "invented message"
	staleCache         breach = "stale cache"
	incompleteListing  breach = "incomplete listing"
	falseConfirmation  breach = "false confirmation by WAIT"
	wrongList          breach = "wrong list"
	tornTransaction    breach = "torn transaction"
	wrongJob           breach = "lost or doubled job"
	impossibleReply    breach = "impossible reply"
	needlessDisconnect breach = "needless disconnect"
	stuckProgram       breach = "stuck program"
)

const (
	// noticeMax is how long a client may stay unaware of what it has missed. It is the timeout of the pools of kvorum init.
	noticeMax = 15 * time.Second
	// lagMax is how far a replica is behind before an incident begins.
	lagMax = 100 * ms
	// spreadMax is how long a subscription takes to reach all servers. One that becomes a master before has a gap, even if that is planned.
	spreadMax = 100 * ms
	// notYet is the time of something that has not happened.
	notYet = testMax
)

// observations are those of all clients in one run.
type observations struct {
	isSynchronous bool
	incidents     []incident
	calmAt        time.Duration // when the last disturbance was over

	mu            sync.Mutex // guards the slices and the map. Only the program that has added an element changes it
	publications  []publication
	subscriptions []*subscription
	cached        []*cachedKey
	listings      []listing
	journals      []*journal
	pushes, pops  []exchange
	impossible    []string
	servedAt      map[string]time.Duration // when each program has last got a reply other than an error
}

// incident is a disturbance that was not planned. Until it has ended, subscribers may be disconnected.
type incident struct {
	began, ended time.Duration
	crashedAt    time.Duration // 0 if no master has crashed
}

// exchange is a request with its outcome.
type exchange struct {
	value          string // what it has sent or fetched
	sent, answered time.Duration
	outcome        acked.Outcome
}

// message is unique in a run.
type message struct{ channel, text string }

// publication is a message that a request causes.
type publication struct {
	exchange
	message
	audience string
	sequence string        // the publications of a sequence have been sent one after the other, to one shard; "" has no order
	ttl      time.Duration // not 0 for the event of an expiry
}

// subscription is one connection of a subscriber.
type subscription struct {
	name, audience         string
	sent, confirmed, ended time.Duration
	isRefused              bool // it has ended with an error reply, not with a disconnect
	received               []message
}

// cachedKey is a key that a client with CLIENT TRACKING has read, and that is changed once, afterwards.
type cachedKey struct {
	change  exchange
	dropped time.Duration // by an invalidation, or with the connection
}

// listing is a finished scan, or the reply to KEYS, of elements that never change.
type listing struct {
	exchange
	want, have []string
}

// journal is a list to which one client appends.
type journal struct {
	key      string
	appends  []appended
	found    []string // at the end
	hasTwin  bool     // each request appends to a second list, too
	twinList []string
}

type appended struct {
	exchange
	length      int  // the reply
	isConfirmed bool // a later WAIT of its connection has counted a replica
}

func observe[T any](o *observations, list *[]T, element T) {
	o.mu.Lock()
	defer o.mu.Unlock()
	*list = append(*list, element)
}

// reporter gets each violation.
type reporter func(kind breach, format string, args ...any)

// check is called when all clients have ended.
func (o *observations) check(report reporter) {
	for _, s := range o.subscriptions {
		o.checkSubscription(s, report)
		if isDisconnected := s.ended != notYet && !s.isRefused; isDisconnected && !o.hasIncidentAt(s.ended) && s.ended > s.sent+spreadMax {
			report(needlessDisconnect, "%s, subscribed at %v, is disconnected at %v", s.name, s.sent, s.ended)
		}
	}
	for _, k := range o.cached {
		if k.change.outcome == acked.Acknowledged && k.dropped > k.change.answered+noticeMax {
			report(staleCache, "%s was changed at %v, and not invalidated", k.change.value, k.change.answered)
		}
	}
	for _, l := range o.listings {
		if have := slices.Compact(slices.Sorted(slices.Values(l.have))); !slices.Equal(have, slices.Sorted(slices.Values(l.want))) {
			report(incompleteListing, "%s from %v to %v has %d elements instead of %d", l.value, l.sent, l.answered, len(have), len(l.want))
		}
	}
	for _, j := range o.journals {
		o.checkJournal(j, report)
	}
	o.checkJobs(report)
	for _, text := range o.impossible {
		report(impossibleReply, "%s", text)
	}
	for _, name := range o.unserved() {
		report(stuckProgram, "%s has had no reply since %v", name, o.servedAt[name])
	}
}

// unserved returns the programs that have had no reply since the last disturbance.
func (o *observations) unserved() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return filter(slices.Sorted(maps.Keys(o.servedAt)), func(name string) bool { return o.servedAt[name] < o.calmAt })
}

func (o *observations) hasIncidentAt(at time.Duration) bool {
	return slices.ContainsFunc(o.incidents, func(u incident) bool { return u.began <= at && at <= u.ended })
}

// mayBeUndone reports whether asynchronous replication may have lost an acknowledged change.
func (o *observations) mayBeUndone(x exchange) bool {
	return !o.isSynchronous && slices.ContainsFunc(o.incidents, func(u incident) bool { return x.sent < u.crashedAt && x.answered > u.began-lagMax })
}

// isOwed reports whether a subscriber must get a publication of its audience, unless it is disconnected.
func (o *observations) isOwed(p publication, s *subscription) bool {
	switch {
	case p.outcome != acked.Acknowledged:
		return false
	case p.ttl == 0:
		return p.sent > s.sent
	}
	return p.sent+p.ttl > s.confirmed && !o.mayBeUndone(p.exchange)
}

// checkSubscription demands that a subscriber has each sequence without a gap, up to the end or to its disconnect.
func (o *observations) checkSubscription(s *subscription, report reporter) {
	published := map[message]publication{}
	for _, p := range o.publications {
		if p.audience == s.audience && p.outcome != acked.Refused {
			published[p.message] = p
		}
	}
	has, newest := map[message]bool{}, map[string]time.Duration{} // when the newest message of each sequence was sent
	for _, m := range s.received {
		switch p, exists := published[m]; {
		case !exists:
			report(inventedMessage, "%s has got %v", s.name, m)
		case has[m]:
			report(repeatedMessage, "%s has got %v, sent at %v, again", s.name, m, p.sent)
		case p.sequence == "": // nothing can overtake it
		case p.outcome == acked.Acknowledged && p.sent < newest[p.sequence]:
			report(reorderedMessage, "%s has got %v, sent at %v, after one of %v", s.name, m, p.sent, newest[p.sequence])
		default:
			newest[p.sequence] = max(newest[p.sequence], p.sent)
		}
		has[m] = true
	}

	for _, p := range o.publications {
		if p.audience != s.audience || has[p.message] || !o.isOwed(p, s) {
			continue
		}
		if endedInstead := p.sent > newest[p.sequence] && s.ended <= p.answered+p.ttl+noticeMax; endedInstead {
			continue
		}
		kind := lostMessage
		if p.ttl == 0 && p.sent < s.confirmed {
			kind = overtakenSubscribe
		}
		report(kind, "%s, subscribed at %v, lacks %v of %v", s.name, s.sent, p.message, p.sent+p.ttl)
	}
}

// historyOf leaves the outcome of those changes open that a crash may have undone.
func (o *observations) historyOf(changes []exchange) (history acked.History[string]) {
	for _, x := range changes {
		if x.outcome == acked.Acknowledged && o.mayBeUndone(x) {
			x.outcome = acked.Unknown
		}
		history.Record(x.value, x.outcome)
	}
	return history
}

func (o *observations) checkJournal(j *journal, report reporter) {
	var changes []exchange
	for _, a := range j.appends {
		changes = append(changes, a.exchange)
		switch length := slices.Index(j.found, a.value) + 1; {
		case length == 0 && a.isConfirmed:
			report(falseConfirmation, "%s lacks %s of %v", j.key, a.value, a.sent)
		case length != 0 && a.outcome == acked.Acknowledged && length != a.length:
			report(impossibleReply, "%s has %s of %v as element %d, but the reply was %d", j.key, a.value, a.sent, length, a.length)
		}
	}
	if err := checkList(o.historyOf(changes), j.found).Err(); err != nil {
		report(wrongList, "%s: %v", j.key, err)
	}
	if j.hasTwin && !slices.Equal(j.found, j.twinList) {
		report(tornTransaction, "%s has %d elements, and its twin %d", j.key, len(j.found), len(j.twinList))
	}
}

// checkJobs demands that each job has reached one worker. A pop without a reply may have taken one, and a pop that was undone leaves its job.
func (o *observations) checkJobs(report reporter) {
	var popped []string
	var unanswered []exchange
	undone := map[string]int{}
	for _, x := range o.pops {
		switch {
		case x.outcome == acked.Unknown:
			unanswered = append(unanswered, x)
		case x.outcome == acked.Acknowledged:
			popped = append(popped, x.value)
			if o.mayBeUndone(x) {
				undone[x.value]++
			}
		}
	}
	findings := o.historyOf(o.pushes).CheckSet(popped).Except(func(f acked.Finding[string]) bool {
		if f.Kind != acked.Lost {
			return f.Kind == acked.Doubled && undone[f.Value] > 0
		}
		taker := slices.IndexFunc(unanswered, func(pop exchange) bool { return pop.answered > o.pushes[f.Index].sent })
		if taker >= 0 {
			unanswered = slices.Delete(unanswered, taker, taker+1)
		}
		return taker >= 0
	})
	if err := findings.Err(); err != nil {
		report(wrongJob, "%v", err)
	}
}

// flawless returns observations that keep the rule. The requests with the values 1, 2 and 3 are sent in these seconds.
func flawless() *observations {
	o := &observations{calmAt: 3 * time.Second, servedAt: map[string]time.Duration{"reader": 4 * time.Second}}
	s, j := &subscription{confirmed: ms, ended: notYet}, &journal{hasTwin: true}
	for n := 1; n <= 3; n++ {
		at := time.Duration(n) * time.Second
		x := exchange{fmt.Sprint(n), at, at + ms, acked.Acknowledged}
		m := message{"chat", x.value}
		o.publications, s.received = append(o.publications, publication{exchange: x, message: m, sequence: "chat"}), append(s.received, m)
		j.appends, j.found, j.twinList = append(j.appends, appended{exchange: x, length: n}), append(j.found, x.value), append(j.twinList, x.value)
		o.pushes, o.pops = append(o.pushes, x), append(o.pops, x)
		o.cached = append(o.cached, &cachedKey{x, x.answered})
	}
	o.subscriptions, o.journals = []*subscription{s}, []*journal{j}
	o.listings = []listing{{want: []string{"a", "b"}, have: []string{"b", "a", "b"}}}
	return o
}

// plant changes flawless observations.
type plant func(*observations)

// receives replaces what the subscriber has got.
func receives(texts ...string) plant {
	return func(o *observations) {
		o.subscriptions[0].received = nil
		for _, text := range texts {
			o.subscriptions[0].received = append(o.subscriptions[0].received, message{"chat", text})
		}
	}
}

func disconnectedAt(at time.Duration) plant {
	return func(o *observations) { o.subscriptions[0].ended = at }
}

func TestCheckerOfOneServerFindsPlantedFaults(t *testing.T) {
	crash := func(o *observations) { o.incidents = []incident{{3 * time.Second, time.Minute, 3*time.Second + 2*ms}} } // just after request 3
	synchronous := func(o *observations) { o.isSynchronous = true }
	lostAppend := func(o *observations) { j := o.journals[0]; j.found, j.twinList = j.found[:2], j.twinList[:2] }
	lostJob := func(o *observations) { o.pops = o.pops[1:] }
	doubledJob := func(o *observations) {
		o.pops = append(o.pops, exchange{"3", time.Minute, time.Minute, acked.Acknowledged})
	}
	failedPop := func(o *observations) { o.pops = append(o.pops, exchange{"", 0, time.Minute, acked.Unknown}) }
	expiry := func(o *observations) { o.publications[2].ttl, o.publications[2].sequence = time.Second, "" }

	for name, c := range map[string]struct {
		want   breach
		plants []plant
	}{
		"nothing":                     {"", nil},
		"gap":                         {lostMessage, []plant{receives("1", "3")}},
		"gap before a disconnect":     {lostMessage, []plant{receives("1", "3"), crash, disconnectedAt(4 * time.Second)}},
		"silence":                     {lostMessage, []plant{receives("1", "2"), crash}},
		"silence, then a disconnect":  {"", []plant{receives("1"), crash, disconnectedAt(4 * time.Second)}},
		"late disconnect":             {lostMessage, []plant{receives("1", "2"), crash, disconnectedAt(time.Minute)}},
		"disconnect without a crash":  {needlessDisconnect, []plant{disconnectedAt(4 * time.Second)}},
		"failed PUBLISH":              {"", []plant{receives("1", "3"), func(o *observations) { o.publications[1].outcome = acked.Unknown }}},
		"slow SUBSCRIBE":              {overtakenSubscribe, []plant{receives("2", "3"), func(o *observations) { o.subscriptions[0].confirmed = 1500 * ms }}},
		"message twice":               {repeatedMessage, []plant{receives("1", "2", "2", "3")}},
		"swapped messages":            {reorderedMessage, []plant{receives("2", "1", "3")}},
		"swapped between shards":      {"", []plant{receives("2", "1", "3"), func(o *observations) { o.publications[0].sequence = "other" }}},
		"event that nobody caused":    {inventedMessage, []plant{receives("1", "2", "3", "del")}},
		"no expiry":                   {lostMessage, []plant{expiry, receives("1", "2")}},
		"no expiry of a lost key":     {"", []plant{expiry, receives("1", "2"), crash}},
		"no invalidation":             {staleCache, []plant{func(o *observations) { o.cached[0].dropped = notYet }}},
		"missed element":              {incompleteListing, []plant{func(o *observations) { o.listings[0].have = []string{"b", "b"} }}},
		"lost write":                  {wrongList, []plant{lostAppend}},
		"asynchronous loss":           {"", []plant{lostAppend, crash}},
		"synchronous loss":            {wrongList, []plant{lostAppend, crash, synchronous}},
		"loss after WAIT":             {falseConfirmation, []plant{lostAppend, crash, func(o *observations) { o.journals[0].appends[2].isConfirmed = true }}},
		"half a transaction":          {tornTransaction, []plant{func(o *observations) { o.journals[0].twinList = nil }}},
		"another request's reply":     {impossibleReply, []plant{func(o *observations) { o.journals[0].appends[0].length = 2 }}},
		"lost job":                    {wrongJob, []plant{lostJob, crash}},
		"job lost with its reply":     {"", []plant{lostJob, failedPop}},
		"two jobs lost with a reply":  {wrongJob, []plant{lostJob, lostJob, failedPop}},
		"job twice":                   {wrongJob, []plant{doubledJob}},
		"job again after a lost pop":  {"", []plant{doubledJob, crash}},
		"only errors after the fault": {stuckProgram, []plant{func(o *observations) { o.servedAt["reader"] = time.Second }}},
	} {
		o := flawless()
		for _, plant := range c.plants {
			plant(o)
		}
		var found breach
		o.check(func(kind breach, _ string, _ ...any) { found += kind })
		if found != c.want {
			t.Errorf("%s: the checker finds %q instead of %q", name, found, c.want)
		}
	}
}
