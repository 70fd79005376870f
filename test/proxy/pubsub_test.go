package proxy

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/cluster"
	"kvorum/test/peer"
)

// threeMasters are the kinds of pools in which messages can take several ways.
var threeMasters = map[string]func(t *testing.T) *deployment{
	"fixed": func(t *testing.T) *deployment {
		d := &deployment{masters: append(servers(t, 2), peer.StartKvorum(t))}
		d.sock, d.log = start(t, pool{d.masters, []string{"timeout: 5000", "hash: murmur"}}) // messages wait so long for a server that hangs
		return d
	},
	"cluster": func(t *testing.T) *deployment {
		return behindCluster(t, cluster.Start(t, "kkr", "", "--cluster-node-timeout", "600000"), longTimeout, "client_auth: servers")
	},
}

// newsroom is a publisher and a subscriber of channels that hash to all masters.
type newsroom struct {
	publisher, subscriber client
	channels              []string
	sent                  int
}

func openNewsroom(t *testing.T, d *deployment) *newsroom {
	n := &newsroom{publisher: d.client(t), subscriber: d.client(t)}
	masters := map[string]bool{}
	for i := 0; len(masters) < len(d.masters); i++ {
		channel := fmt.Sprint("room", i)
		if master := n.publisher.Ask("PROXY WHERE " + channel); !masters[master] {
			masters[master], n.channels = true, append(n.channels, channel)
			n.subscriber.Want("SUBSCRIBE "+channel, fmt.Sprintf("[subscribe %s %d]", channel, len(n.channels)))
		}
	}
	return n
}

// exchange publishes a pipeline of messages on all channels. The subscriber must get each one once, in the order of its channel.
func (n *newsroom) exchange(count int) {
	n.publisher.T.Helper()
	var pipeline []byte
	var want []string
	for range count {
		channel, text := n.channels[n.sent%len(n.channels)], fmt.Sprint(n.sent)
		pipeline, want = append(pipeline, request("PUBLISH", channel, text)...), append(want, "[message "+channel+" "+text+"]")
		n.sent++
	}
	if err := n.publisher.Send(pipeline); err != nil {
		n.publisher.T.Fatal(err)
	}
	var have []string
	for range want {
		n.publisher.WantNext("1")
		have = append(have, n.subscriber.Next())
	}
	byChannel := func(a, b string) int { return strings.Compare(strings.Fields(a)[1], strings.Fields(b)[1]) }
	slices.SortStableFunc(have, byChannel)
	slices.SortStableFunc(want, byChannel)
	for i := range want {
		if have[i] != want[i] {
			n.publisher.T.Fatalf("message %d: have %s, want %s", i, have[i], want[i])
		}
	}
}

// awaitIdle lets so much time pass, by the clock of a master, that the proxy no longer takes the health of any server for granted.
func awaitIdle(t *testing.T, master *peer.Server) {
	expect(t, connect(t, master.Sock()), "WAIT 1 50", ":0")
}

// Messages go on, in the order of their channels and each once, whichever master hangs. So do subscriptions of new clients.
func TestMessagesWhileAMasterHangs(t *testing.T) {
	t.Parallel()
	for kind, deploy := range threeMasters {
		for hanging := range 3 {
			t.Run(fmt.Sprint(kind, " ", hanging), func(t *testing.T) {
				t.Parallel()
				d := deploy(t)
				n := openNewsroom(t, d)
				n.exchange(60)
				must(t, d.masters[hanging].Pause())
				defer d.masters[hanging].Resume()
				awaitIdle(t, d.masters[(hanging+1)%3])
				n.exchange(60)

				newcomer := d.client(t)
				if d.cluster {
					newcomer.Want("AUTH default anything", "OK") // the proxy has to ask a server
				}
				newcomer.Want("SUBSCRIBE late", "[subscribe late 1]")
				n.publisher.Want("PUBSUB NUMSUB late "+n.channels[hanging], "[late 1 "+n.channels[hanging]+" 1]")
				n.publisher.Want("PUBSUB CHANNELS l*", "[late]")
				for _, line := range []string{"MULTI", "PUBLISH late x"} {
					n.publisher.Ask(line)
				}
				n.publisher.Want("EXEC", "[1]")
				newcomer.WantNext("[message late x]")
				newcomer.Want("UNSUBSCRIBE", "[unsubscribe late 0]")

				must(t, d.masters[hanging].Resume()) // it sends what it has missed
				n.publisher.AwaitIs("DBSIZE", "0")
				n.exchange(60)
			})
		}
	}
}

// Messages go on while any one master is dead. No other master need have copies of its last ones, so clients subscribe again.
func TestMessagesWhileAMasterIsDead(t *testing.T) {
	t.Parallel()
	for kind, deploy := range threeMasters {
		for dead := range 3 {
			t.Run(fmt.Sprint(kind, " ", dead), func(t *testing.T) {
				t.Parallel()
				d := deploy(t)
				n := openNewsroom(t, d)
				n.exchange(60)
				must(t, d.masters[dead].Kill())
				awaitIdle(t, d.masters[(dead+1)%3])
				n.subscriber.wantClosed()
				openNewsroom(t, d).exchange(60)
			})
		}
	}
}

// Whichever two masters of a cluster pause together, the messages of the third one go on, and none is lost or repeated.
func TestMessagesWhileTwoMastersPause(t *testing.T) {
	t.Parallel()
	d := threeMasters["cluster"](t)
	subscriber := d.client(t)
	subscriber.Want("SUBSCRIBE news", "[subscribe news 1]")
	sent := 0
	exchange := func(at *peer.Server) {
		t.Helper()
		publisher := clientOn(t, connect(t, at.Sock()))
		for i := range 20 {
			publisher.Ask(fmt.Sprint("PUBLISH news ", sent+i))
		}
		for range 20 {
			subscriber.WantNext(fmt.Sprintf("[message news %d]", sent))
			sent++
		}
	}
	for awake, master := range d.masters {
		exchange(master)
		others := slices.Delete(slices.Clone(d.masters), awake, awake+1)
		for _, s := range others {
			must(t, s.Pause())
			defer s.Resume()
		}
		exchange(master)
		for _, s := range others {
			must(t, s.Resume())
		}
		exchange(master)
	}
}

// Without a cluster, a message reaches those who subscribe directly at the server of its channel.
func TestMessageGoesToTheServerOfItsChannel(t *testing.T) {
	t.Parallel()
	d := fixedServers(t)
	n := openNewsroom(t, d)
	direct := map[string]client{}
	for _, channel := range n.channels {
		n.publisher.Want("SET "+channel+" 1", "OK")
		for _, master := range d.masters {
			if c := clientOn(t, connect(t, master.Sock())); c.Ask("EXISTS "+channel) == "1" {
				c.Want("SUBSCRIBE "+channel, "[subscribe "+channel+" 1]")
				direct[channel] = c
			}
		}
	}
	for _, channel := range n.channels {
		n.publisher.Want("PUBLISH "+channel+" alone", "2")
		direct[channel].WantNext("[message " + channel + " alone]")
		n.publisher.Want("MULTI", "OK")
		n.publisher.Want("PUBLISH "+channel+" queued", "QUEUED")
		n.publisher.Want("EXEC", "[2]")
		direct[channel].WantNext("[message " + channel + " queued]")
	}
}

// In a cluster, too, one master gets all messages of a channel, whatever their connections have published before.
func TestChannelOfAClusterHasOneMaster(t *testing.T) {
	t.Parallel()
	d := threeMasters["cluster"](t)
	n := openNewsroom(t, d)
	for _, master := range d.masters { // PUBLISH counts only the subscribers of the node that gets it
		direct := clientOn(t, connect(t, master.Sock()))
		for _, channel := range n.channels {
			if direct.Ask("EXISTS "+channel) == "0" {
				direct.Want("SUBSCRIBE "+channel, "[subscribe "+channel+" 1]")
				break
			}
		}
	}
	for first := range n.channels {
		publisher := d.client(t)
		for i := range n.channels {
			publisher.Want("PUBLISH "+n.channels[(first+i)%len(n.channels)]+" x", "2")
		}
	}
}

// While all masters are healthy, a pipeline over many channels does not pay round trips for each message.
func TestMessagesArePipelined(t *testing.T) {
	t.Parallel()
	for kind, deploy := range threeMasters {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			const count = 60
			d := deploy(t)
			n := openNewsroom(t, d)
			n.exchange(len(n.channels)) // opens the connections
			var admins []client
			for _, master := range d.masters {
				admins = append(admins, clientOn(t, connect(t, master.Sock())))
			}
			reads := func() (sum int) {
				for _, admin := range admins {
					_, value, _ := strings.Cut(admin.Ask("INFO stats"), "total_reads_processed:")
					var n int
					_, err := fmt.Sscanf(value, "%d", &n)
					must(t, err)
					sum += n
				}
				return sum
			}
			// The proxy's own requests count as well, and on a slow machine they are many. So one cheap pipeline is enough.
			wait.For(t, "a pipeline takes fewer reads than it has messages", func() bool {
				awaitIdle(t, d.masters[0])
				n.publisher = d.client(t)
				before := reads()
				n.exchange(count)
				return reads()-before < count/2
			})
		})
	}
}

// A message for a healthy master does not wait for the client's earlier request to one that hangs.
func TestMessageDoesNotWaitForAnotherMaster(t *testing.T) {
	t.Parallel()
	d := threeMasters["cluster"](t)
	n := openNewsroom(t, d)
	n.exchange(len(n.channels))
	direct := clientOn(t, connect(t, d.masters[0].Sock()))
	own := slices.IndexFunc(n.channels, func(channel string) bool { return direct.Ask("EXISTS "+channel) == "0" })
	key, channel := n.channels[own], n.channels[(own+1)%3]
	must(t, d.masters[0].Pause())
	defer d.masters[0].Resume()
	awaitIdle(t, d.masters[1])
	must(t, n.publisher.Send(slices.Concat(request("GET", key), request("PUBLISH", channel, "x"))))
	n.subscriber.WantNext("[message " + channel + " x]")
}

// Within the pool's timeout, a message waits for a fixed server that pauses: its direct subscribers would miss it elsewhere.
func TestMessageWaitsForAServerThatPauses(t *testing.T) {
	t.Parallel()
	for name, lines := range map[string][]string{"timeout": {longTimeout}, "no timeout": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := &deployment{masters: servers(t, 2)}
			d.sock, d.log = start(t, pool{d.masters, lines})
			publisher := d.client(t)
			publisher.Want("SET news 1", "OK")
			own, other := d.masters[0], d.masters[1]
			if clientOn(t, connect(t, own.Sock())).Ask("EXISTS news") == "0" {
				own, other = other, own
			}
			direct := clientOn(t, connect(t, own.Sock()))
			direct.Want("SUBSCRIBE news", "[subscribe news 1]")
			must(t, own.Pause())
			defer own.Resume()
			awaitIdle(t, other)
			must(t, publisher.Send(request("PUBLISH", "news", "late")))
			expect(t, connect(t, other.Sock()), "WAIT 1 2500", ":0") // longer than any other wait of the proxy for a silent server
			must(t, own.Resume())
			publisher.WantNext("1")
			direct.WantNext("[message news late]")
		})
	}
}

// A message does not overtake a write that its client has pipelined before it for the same master.
func TestMessageWaitsForEarlierWrites(t *testing.T) {
	t.Parallel()
	for kind, deploy := range threeMasters {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			d := deploy(t)
			n := openNewsroom(t, d)
			for _, channel := range n.channels {
				key := channel
				// Only writes wait, so the master is responsive, and the subscriber can read the old value.
				var admins []client
				for _, master := range d.masters {
					admins = append(admins, clientOn(t, connect(t, master.Sock())))
				}
				n.publisher.Want("SET "+key+" old", "OK")
				admin := admins[slices.IndexFunc(admins, func(c client) bool { return c.Ask("GET "+key) == "old" })]
				admin.Want("CLIENT PAUSE 100 WRITE", "OK")
				must(t, n.publisher.Send(slices.Concat(request("PUBLISH", channel, "before"), request("SET", key, "new"), request("PUBLISH", channel, "after"))))
				n.subscriber.WantNext("[message " + channel + " before]")
				n.subscriber.WantNext("[message " + channel + " after]")
				admin.Want("GET "+key, "new")
				for _, reply := range []string{"1", "OK", "1"} {
					n.publisher.WantNext(reply)
				}
			}
		})
	}
}

// A subscriber that does not read is disconnected at the limit that its servers have, and one that reads is not.
func TestSubscriberThatDoesNotRead(t *testing.T) {
	t.Parallel()
	const messageBytes = 64 << 10
	for name, test := range map[string]struct {
		args         []string
		lower, upper int // megabytes that are published before the end; upper allows for the buffers of sockets
	}{
		"hard limit":    {[]string{"--client-output-buffer-limit", "pubsub 2mb 0 0"}, 2, 8},
		"soft limit":    {[]string{"--client-output-buffer-limit", "pubsub 0 1mb 1"}, 1, 8},
		"higher limit":  {[]string{"--client-output-buffer-limit", "pubsub 36mb 0 0"}, 36, 42},
		"unknown limit": {[]string{"--rename-command", "config", ""}, 32, 38},
	} {
		t.Run(name, func(t *testing.T) {
			d := &deployment{}
			d.sock, d.log = start(t, pool{[]*peer.Server{peer.StartOracle(t, append(test.args, "--save", "")...)}, []string{longTimeout}})
			publisher, reader, idler := d.client(t), d.client(t), d.client(t)
			for _, c := range []client{reader, idler} {
				c.Want("SUBSCRIBE news", "[subscribe news 1]")
			}
			text := strings.Repeat("x", messageBytes)
			for sent := 0; sent < test.upper<<20; sent += messageBytes {
				if count := publisher.Ask("PUBLISH news " + text); count != "2" && sent < test.lower<<20-messageBytes {
					t.Fatalf("%s subscribers after %d bytes", count, sent)
				}
				reader.WantNext("[message news " + text + "]")
			}
			publisher.AwaitIs("PUBSUB NUMSUB news", "[news 1]")
			awaitLog(t, d.log, "client-output-buffer-limit")
			reader.Want("PING", "[pong ]")
		})
	}
}
