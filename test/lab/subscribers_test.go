//go:build portable

package lab

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/internal/need"
	"kvorum/resp"
	"kvorum/test/lab/network"
)

// proxyRoutes are deployments, each with the way of its application through a proxy.
var proxyRoutes = []string{"sentinel --sync, app-proxy", "cluster --sync, app-proxy", "cluster --sync, proxy-port"}

// proxied is a deployment with keyspace events, whose application uses a proxy.
type proxied struct {
	*Lab
	address string
}

// deployProxied starts one of proxyRoutes, with a latency between all hosts.
func (l *Lab) deployProxied(route string, latency time.Duration, directives ...string) *proxied {
	args, way, _ := strings.Cut(route, ", ")
	l.Deploy(args+" --no-tls", append(directives, "notify-keyspace-events Eg$x", "cluster-spread-delay 0", "cluster-spread-first-delay 0")...)
	p := &proxied{l, client.Address(l.Hosts[0].Name, ProxyPort)}
	if way == "app-proxy" {
		l.StartAppProxy()
		p.address = appProxyAddress
	}
	l.Await(l.Settled)
	l.linkHosts(network.Link{Latency: latency})
	for _, h := range l.Hosts {
		h.SetLink(l.App.Machine, network.Link{Latency: latency})
	}
	return p
}

// dial returns a client of the proxy that has had the replies to some requests.
func (p *proxied) dial(requests ...string) *client.Conn {
	p.T.Helper()
	dialer := p.AppDialer()
	dialer.Timeout = waitTimeout
	c, err := dialer.Dial(p.T.Context(), p.address)
	p.Must(err)
	p.T.Cleanup(func() { c.Close() })
	for _, request := range requests {
		_, err = c.Call(strings.Fields(request)...)
		p.Must(err)
	}
	return c
}

// say sends a request, and lets it reach the proxy.
func (p *proxied) say(c *client.Conn, request string) {
	p.Must(c.Send(resp.AppendCommandStrings(nil, strings.Fields(request)...)))
	time.Sleep(ms)
}

// wantNext reads replies or messages with these beginnings; "closed" stands for the end of the connection.
func (p *proxied) wantNext(c *client.Conn, wanted ...string) {
	p.T.Helper()
	for _, want := range wanted {
		c.SetTimeout(waitTimeout)
		v, err := c.Read()
		have := strings.TrimSpace(flatten(v))
		if client.IsTimeout(err) {
			have = "nothing"
		} else if err != nil {
			have = "closed"
		}
		if !strings.HasPrefix(have, want) {
			p.T.Fatalf("have %s, want %s", have, want)
		}
	}
}

// masterOf returns the master that has a key, as a client of the proxy is told.
func (p *proxied) masterOf(key string) *Service {
	p.dial("SET " + key + " 1")
	return filter(p.Services(Server), func(s *Service) bool {
		v, err := s.Call("EXISTS", key)
		return s.IsMaster() && err == nil && v.Int == 1
	})[0]
}

// A request does not overtake the SUBSCRIBE of another client, who need not await the confirmation, not even behind a series of others.
func TestRequestsWaitForAnEarlierSubscribe(t *testing.T) {
	runEach(t, proxyRoutes, func(l *Lab, route string) {
		p := l.deployProxied(route, 10*ms)
		subscriber := p.dial()
		for i := range 6 { // the publishers are on several event loops
			channel := fmt.Sprint("result", i)
			publisher := p.dial("PUBLISH " + channel + " early")
			time.Sleep(time.Second)
			before := slices.Repeat([]string{"UNSUBSCRIBE other", "UNSUBSCRIBE other", "SUBSCRIBE other"}, i)[:2*i]
			for _, request := range before {
				p.say(subscriber, request)
			}
			p.say(subscriber, "SUBSCRIBE "+channel)
			p.say(publisher, "PUBLISH "+channel+" done")
			for _, request := range before {
				p.wantNext(subscriber, strings.ToLower(request))
			}
			p.wantNext(subscriber, "subscribe "+channel, "message "+channel+" done")
		}
	})
}

// Clients that subscribe all the time, or behind a blocking command, or at a master that hangs, hold other clients up only briefly.
func TestWaitForASubscribeIsBounded(t *testing.T) {
	Run(t, func(l *Lab) {
		const roundTrip = 10 * ms
		p := l.deployProxied("cluster --sync, app-proxy", roundTrip/2)
		hanging := p.masterOf("{a}")
		reader := p.dial("GET {b}")
		wantReadWithin := func(limit time.Duration, while string) {
			began := time.Now()
			_, err := reader.Call("GET", "{b}")
			if took := time.Since(began); err != nil || took > limit+roundTrip*3/2 {
				l.Errorf("%s a read takes %v, with error %v", while, took, err)
			}
		}
		p.dial("SUBSCRIBE first")

		blocked := p.dial()
		p.say(blocked, "BLPOP {b}list 0")
		p.say(blocked, "SUBSCRIBE blocked")
		wantReadWithin(0, "behind a blocked subscriber")

		restless := []*client.Conn{p.dial(), p.dial()}
		for i := range 20 {
			p.say(restless[i%2], fmt.Sprint("SUBSCRIBE restless", i))
		}
		wantReadWithin(2*roundTrip, "among subscribers") // one is for the permission
		time.Sleep(time.Second)

		late, later := p.dial(), p.dial()
		hanging.SetPaused(true)
		p.say(late, "SUBSCRIBE __keyevent@0__:del")
		wantReadWithin(250*ms+roundTrip, "when a master begins to hang")
		time.Sleep(600 * ms)
		p.say(later, "SUBSCRIBE news")
		wantReadWithin(2*roundTrip, "while a master hangs")
		hanging.SetPaused(false)
		p.wantNext(late, "closed")
		p.wantNext(later, "subscribe news")
	})
}

// A crash disconnects the subscribers whose messages that master may have kept, and they can subscribe again at once. It may have
// acknowledged a PUBLISH on any channel that no other node has heard of.
func TestCrashDisconnectsThoseWhoMayMissMessages(t *testing.T) {
	runEach(t, proxyRoutes, func(l *Lab, route string) {
		p := l.deployProxied(route, ms)
		lost, kept := "{a}", "{b}"
		if p.masterOf(lost).Host == l.Hosts[0] { // that one has the proxy port
			lost, kept = kept, lost
		}
		crashing := p.masterOf(lost)
		events, shard := p.dial("PSUBSCRIBE __keyevent@*:del"), p.dial("SSUBSCRIBE "+lost)
		otherShard, plain := p.dial("SSUBSCRIBE "+kept), p.dial("SUBSCRIBE "+lost)
		Kill(crashing)
		p.wantNext(events, "closed")
		p.wantNext(shard, "closed")
		p.wantNext(plain, "closed")
		if !l.isClustered() {
			return
		}

		began := time.Now()
		plain = p.dial("SUBSCRIBE " + lost)
		if took := time.Since(began); took > 100*ms {
			l.Errorf("a new subscription takes %v", took)
		}
		shard = p.dial("SSUBSCRIBE " + lost)
		p.dial("SPUBLISH "+kept+" on", "PUBLISH "+lost+" on", "SPUBLISH "+lost+" on")
		p.wantNext(otherShard, "smessage "+kept+" on")
		p.wantNext(plain, "message "+lost+" on")
		p.wantNext(shard, "smessage "+lost+" on") // the failover has not disconnected it again
	})
}

// A master that restarts and is replaced at once takes a message before the proxy has subscribed there again.
func TestMasterThatReturnsBrieflyLeavesNoHiddenGap(t *testing.T) {
	Run(t, func(l *Lab) {
		p := l.deployProxied("cluster --async, app-proxy", ms)
		master := p.masterOf("{a}")
		successor := filter(l.Services(Server), func(s *Service) bool { return s != master && s.leader() == master })[0]
		otherShard := p.dial("SSUBSCRIBE {b}")
		Kill(master)
		master.Host.SetLink(l.App.Machine, network.Link{Latency: ms, BytesPerSec: 20 * kB})
		p.dial("SUBSCRIBE " + strings.Repeat("-", 10*kB)) // it delays the subscriptions behind it
		subscriber := p.dial("SSUBSCRIBE {a}")
		startAll(master)
		p.dial("SPUBLISH {a} missed")
		successor.Must("CLUSTER", "FAILOVER", "TAKEOVER")
		p.wantNext(subscriber, "closed")
		p.dial("SPUBLISH {b} on")
		p.wantNext(otherShard, "smessage {b} on")
	})
}

// The proxy's first subscription is slow to reach a master, which is also late with the cluster's messages. It sends copies of messages
// that the subscriber has had, and of earlier ones.
func TestFirstSubscriberGetsMessagesOnceAndInOrder(t *testing.T) {
	Run(t, func(l *Lab) {
		p := l.deployProxied("cluster --async, app-proxy", ms)
		master, late := p.masterOf("{a}"), p.masterOf("{b}")
		late.Host.SetLink(l.App.Machine, network.Link{Latency: 60 * ms})
		late.Host.SetLink(master.Host.Machine, network.Link{Latency: 400 * ms})
		var stop atomic.Bool
		defer stop.Store(true)
		go func() {
			for n := 0; !stop.Load(); n++ {
				_, _ = master.Call("PUBLISH", "news", fmt.Sprint(n)) // a gap shows below
				time.Sleep(20 * ms)
			}
		}()
		time.Sleep(time.Second)

		subscriber := p.dial("SUBSCRIBE news")
		first, err := subscriber.Read()
		p.Must(err)
		from, err := strconv.Atoi(string(first.Elems[2].Str))
		p.Must(err)
		for n := from + 1; n < from+100; n++ {
			p.wantNext(subscriber, fmt.Sprint("message news ", n))
		}
	})
}

// While a link of the cluster bus is cut, two masters lack each other's messages. They get them late after a short cut, and miss some after
// a long one. Subscribers get each once and in order, also those who subscribe meanwhile.
func TestCutOfTheBusLosesAndRepeatsNoMessage(t *testing.T) {
	Run(t, func(l *Lab) {
		p := l.deployProxied("cluster --async, app-proxy", ms)
		masters := filter(l.Services(Server), (*Service).IsMaster)
		subscriber, sent := p.dial("PSUBSCRIBE news*"), 0
		exchange := func(duration time.Duration) { // in virtual time: how long a cut lasts decides whether the bus delays or drops
			for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(100 * ms) {
				for _, master := range masters {
					sent++
					number := fmt.Sprint(sent)
					newcomer := p.dial("SUBSCRIBE result" + number)
					master.Must("PUBLISH", "result"+number, "done")
					master.Must("PUBLISH", "news", number)
					p.wantNext(newcomer, "message result"+number+" done")
					p.wantNext(subscriber, "pmessage news* news "+number)
					newcomer.Close()
				}
			}
		}
		exchange(300 * ms)
		for i, h := range l.Hosts {
			other := l.Hosts[(i+1)%len(l.Hosts)]
			for _, duration := range []time.Duration{2400 * ms, 4 * time.Second} {
				h.SetCut(other.Machine, true)
				exchange(duration)
				h.SetCut(other.Machine, false)
				exchange(time.Second)
			}
		}
	})
}

// publishPacket is the type of the cluster bus's packets that carry messages.
const publishPacket = "4"

// The cluster bus has lost a master's last message, which reaches the proxy together with the news of that master's demotion.
func TestLastMessageOfAFormerMasterIsDelivered(t *testing.T) {
	Run(t, func(l *Lab) {
		p := l.deployProxied("cluster --async, app-proxy", ms, "enable-debug-command yes")
		old, other := p.masterOf("{a}"), p.masterOf("{b}")
		successor := filter(l.Services(Server), func(s *Service) bool { return s != old && s.leader() == old })[0]
		subscriber := p.dial("SUBSCRIBE news")
		old.Host.SetLink(l.App.Machine, network.Link{Latency: 1200 * ms})
		other.Must("PUBLISH", "news", "first")
		p.wantNext(subscriber, "message news first")
		time.Sleep(3 * time.Second)

		each(l.Services(Server), func(s *Service) { s.Must("DEBUG", "DROP-CLUSTER-PACKET-FILTER", publishPacket) })
		old.Must("PUBLISH", "news", "last")
		successor.Must("CLUSTER", "FAILOVER", "TAKEOVER")
		p.wantNext(subscriber, "message news last")
	})
}

// A master crashes before the others have its last message. A later message with the same text is no copy of that one.
func TestMessageThatEqualsTheLastOfACrashedMasterIsDelivered(t *testing.T) {
	runEach(t, []string{"all lack it", "one lacks it"}, func(l *Lab, row string) {
		p := l.deployProxied("cluster --async, app-proxy", ms, "enable-debug-command yes")
		crashing, other := p.masterOf("{a}"), p.masterOf("{b}")
		var subscribers []*client.Conn
		subscribe := func() {
			subscribers = nil
			for range 6 { // some on each event loop
				subscribers = append(subscribers, p.dial("SUBSCRIBE cache"))
			}
		}
		wantNext := func(want string) {
			l.T.Helper()
			for _, subscriber := range subscribers {
				p.wantNext(subscriber, want)
			}
		}
		lacking := filter(l.Services(Server), func(s *Service) bool { return s == other || row == "all lack it" })
		subscribe()
		each(lacking, func(s *Service) { s.Must("DEBUG", "DROP-CLUSTER-PACKET-FILTER", publishPacket) })
		crashing.Must("PUBLISH", "cache", "flush")
		wantNext("message cache flush")
		each(lacking, func(s *Service) { s.Must("DEBUG", "DROP-CLUSTER-PACKET-FILTER", "-1") })
		Kill(crashing)
		wantNext("closed")

		subscribe()
		for _, text := range []string{"fill", "flush"} {
			other.Must("PUBLISH", "cache", text)
			wantNext("message cache " + text)
		}
	})
}

// Sentinels name the former master for a moment longer, and disconnect its subscribers. A publisher that they send there must get an error.
func TestFormerMasterRefusesMessagesOfLateClients(t *testing.T) {
	runEach(t, []string{"sentinel --sync, app-proxy", "sentinel --async, app-proxy"}, func(l *Lab, route string) {
		old := l.deployProxied(route, ms).masterOf("k")
		old.Host.Services(Sentinel)[0].Must("SENTINEL", "FAILOVER", Name)
		l.until("the master has changed", func() bool { return !old.IsMaster() })
		publish := func() error {
			c, err := l.AppDialer().Dial(l.T.Context(), old.String())
			l.Must(err)
			defer c.Close()
			_, err = c.Call("PUBLISH", "news", "late")
			return err
		}
		if err := publish(); err == nil || !strings.Contains(err.Error(), "READONLY") {
			l.Errorf("the former master replies %v to a new client's PUBLISH", err)
		}
		l.until("it takes messages as any replica does", func() bool { return publish() == nil })
	})
}

// A subscription that takes long because it is large is not passed by other requests, so its client is not disconnected.
func TestLargeSubscriptionSucceedsBesideRequests(t *testing.T) {
	Run(t, func(l *Lab) {
		p := l.deployProxied("sentinel --sync, app-proxy", ms)
		for _, h := range l.Hosts {
			h.SetLink(l.App.Machine, network.Link{Latency: ms, BytesPerSec: 200 * kB})
		}
		subscriber, reader := p.dial("SUBSCRIBE first"), p.dial("GET k")
		channels := make([]string, 4000)
		for i := range channels {
			channels[i] = fmt.Sprint("channel", i)
		}
		p.say(subscriber, "SUBSCRIBE "+strings.Join(channels, " "))
		p.say(reader, "GET k")
		for _, channel := range channels {
			p.wantNext(subscriber, "subscribe "+channel)
		}
	})
}

// messageFlow publishes numbered messages of all kinds through a proxy, each of which a subscriber of its own must get once and in order.
type messageFlow struct {
	*proxied
	sent    int
	stop    atomic.Bool
	stopped chan struct{}
	heard   []*hearing
}

// hearing is one subscription of a messageFlow.
type hearing struct {
	subscription string
	ordered      bool
	subscriber   *client.Conn
}

// otherChannel is a channel of another shard, whose messages go on during a failover.
const otherChannel = "{a}news"

// startFlow starts a messageFlow whose channels and keys have the hash tag {b}.
func (p *proxied) startFlow() *messageFlow {
	f := &messageFlow{proxied: p, stopped: make(chan struct{}), heard: []*hearing{
		{subscription: "SUBSCRIBE {b}news"}, {subscription: "PSUBSCRIBE {b}n*"}, {subscription: "SSUBSCRIBE {b}shard", ordered: true},
		{subscription: "SUBSCRIBE __keyevent@0__:set", ordered: true}, {subscription: "PSUBSCRIBE __keyevent@0__:[dr]* __keyevent@0__:expired"},
	}}
	for _, h := range f.heard {
		h.subscriber = p.dial("SUBSCRIBE "+otherChannel, h.subscription)
	}
	p.wantNext(f.heard[len(f.heard)-1].subscriber, "psubscribe")
	publisher, other := p.dial(), p.dial()
	go func() {
		for err := error(nil); err == nil && !f.stop.Load(); time.Sleep(3 * ms) {
			_, err = other.Call("PUBLISH", otherChannel, otherChannel)
		}
	}()
	go func() {
		defer close(f.stopped)
		for ; !f.stop.Load(); f.sent++ {
			text := fmt.Sprint("{b}", f.sent)
			for _, request := range []string{"PUBLISH {b}news %s", "SPUBLISH {b}shard %s", "SET %s 1 PX 300"} {
				if _, err := publisher.Call(strings.Fields(fmt.Sprintf(request, text))...); err != nil {
					p.Errorf("%s: %v", request, err)
					return
				}
			}
			time.Sleep(5 * ms)
		}
	}()
	time.Sleep(time.Second)
	return f
}

// end stops the publisher, and checks what the subscribers have got.
func (f *messageFlow) end() {
	f.stop.Store(true)
	<-f.stopped
	time.Sleep(2 * time.Second)
	for _, h := range f.heard {
		if err := h.check(f.sent); err != nil {
			f.Errorf("%s: %v", h.subscription, err)
		}
	}
}

func (h *hearing) check(sent int) error {
	if err := h.subscriber.Send(resp.AppendCommandStrings(nil, "PING")); err != nil {
		return err
	}
	seen := map[string]bool{}
	for {
		v, err := h.subscriber.Read()
		if err != nil {
			return fmt.Errorf("after %d of %d messages: %w", len(seen), sent, err)
		}
		text := string(v.Elems[len(v.Elems)-1].Str)
		switch {
		case text == otherChannel:
			continue
		case text == "" && len(seen) == sent:
			return nil
		case text == "", seen[text], h.ordered && text != fmt.Sprint("{b}", len(seen)):
			return fmt.Errorf("after %d of %d messages comes%s", len(seen), sent, flatten(v))
		}
		seen[text] = true
	}
}

// A planned failover loses and repeats no message or event, and disconnects nobody.
func TestPlannedFailoverKeepsAllMessages(t *testing.T) {
	runEach(t, append([]string{"sentinel --async, app-proxy", "cluster --async, proxy-port"}, proxyRoutes...), func(l *Lab, route string) {
		p := l.deployProxied(route, ms)
		old := p.masterOf("{b}")
		flow := p.startFlow()
		for range 2 {
			successor := filter(l.Services(Server), func(s *Service) bool { return s != old && s.leader() == old })[0]
			if l.isClustered() {
				successor.Must("CLUSTER", "FAILOVER")
			} else {
				old.Host.Services(Sentinel)[0].Must("SENTINEL", "FAILOVER", Name)
			}
			l.until("the master has changed", func() bool { return !old.IsMaster() })
			l.Await(l.Settled)
			time.Sleep(time.Second)
			old = old.leader()
		}
		flow.end()
	})
}

// Nor does the migration of slots, also to a master that has none.
func TestReshardingKeepsAllMessages(t *testing.T) {
	need.Long(t)
	runEach(t, proxyRoutes[1:], func(l *Lab, route string) {
		p := l.deployProxied(route, ms)
		first := p.masterOf("{b}")
		other := p.masterOf("{a}")
		flow := p.startFlow()
		l.mustTool("cluster reshard %s --from %s --to %s --slots %d --yes", first, first.id(), other.id(), slot.Count/3)
		flow.end()
		l.Await(l.Settled)
		flow = p.startFlow()
		l.mustTool("cluster reshard %s --from %s --to %s --slots %d --yes", first, other.id(), first.id(), slot.Count/3)
		flow.end()
	})
}
