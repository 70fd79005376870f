package proxy

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/test/cluster"
	"kvorum/test/peer"
)

// threeMasters are the kinds of pools in which messages can take several ways.
var threeMasters = map[string]func(t *testing.T) *deployment{
	"fixed": fixedServers,
	"cluster": func(t *testing.T) *deployment {
		return behindCluster(t, cluster.Start(t, "kkr", "", "--cluster-node-timeout", "600000"), patient, "client_auth: servers")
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

// exchange publishes a pipeline of messages on all channels. The subscriber must get each one once, in order.
func (n *newsroom) exchange() {
	n.publisher.T.Helper()
	var pipeline []byte
	var want []string
	for range 60 {
		channel, text := n.channels[n.sent%len(n.channels)], fmt.Sprint(n.sent)
		pipeline, want = append(pipeline, request("PUBLISH", channel, text)...), append(want, "[message "+channel+" "+text+"]")
		n.sent++
	}
	if err := n.publisher.Send(pipeline); err != nil {
		n.publisher.T.Fatal(err)
	}
	for _, message := range want {
		n.publisher.WantNext("1")
		n.subscriber.WantNext(message)
	}
}

// awaitIdle lets so much time pass, by the clock of a master, that the proxy no longer takes the health of any server for granted.
func awaitIdle(t *testing.T, master *peer.Server) {
	expect(t, connect(t, master.Sock()), "WAIT 1 50", ":0")
}

// Messages go on, in the publisher's order and each once, whichever master hangs. So do subscriptions of new clients.
func TestMessagesWhileAMasterHangs(t *testing.T) {
	t.Parallel()
	for kind, deploy := range threeMasters {
		for hanging := range 3 {
			t.Run(fmt.Sprint(kind, " ", hanging), func(t *testing.T) {
				t.Parallel()
				d := deploy(t)
				n := openNewsroom(t, d)
				n.exchange()
				must(t, d.masters[hanging].Pause())
				defer d.masters[hanging].Resume()
				awaitIdle(t, d.masters[(hanging+1)%3])
				n.exchange()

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
				n.exchange()
			})
		}
	}
}

// Messages go on while any one master is dead.
func TestMessagesWhileAMasterIsDead(t *testing.T) {
	t.Parallel()
	for kind, deploy := range threeMasters {
		for dead := range 3 {
			t.Run(fmt.Sprint(kind, " ", dead), func(t *testing.T) {
				t.Parallel()
				d := deploy(t)
				n := openNewsroom(t, d)
				n.exchange()
				must(t, d.masters[dead].Kill())
				awaitIdle(t, d.masters[(dead+1)%3])
				n.exchange()
			})
		}
	}
}

// A subscriber that does not read is disconnected at the limit that its servers have, and one that reads is not.
func TestSubscriberThatDoesNotRead(t *testing.T) {
	t.Parallel()
	const messageBytes = 64 << 10
	for name, test := range map[string]struct {
		args        []string
		least, most int // megabytes that are published before the end; most leaves room for the buffers of sockets
	}{
		"hard limit":    {[]string{"--client-output-buffer-limit", "pubsub 2mb 0 0"}, 2, 8},
		"soft limit":    {[]string{"--client-output-buffer-limit", "pubsub 0 1mb 1"}, 1, 8},
		"higher limit":  {[]string{"--client-output-buffer-limit", "pubsub 36mb 0 0"}, 36, 42},
		"unknown limit": {[]string{"--rename-command", "config", ""}, 32, 38},
	} {
		t.Run(name, func(t *testing.T) {
			d := &deployment{}
			d.sock, d.log = start(t, pool{[]*peer.Server{peer.StartOracle(t, append(test.args, "--save", "")...)}, []string{patient}})
			publisher, reader, idler := d.client(t), d.client(t), d.client(t)
			for _, c := range []client{reader, idler} {
				c.Want("SUBSCRIBE news", "[subscribe news 1]")
			}
			text := strings.Repeat("x", messageBytes)
			for sent := 0; sent < test.most<<20; sent += messageBytes {
				if count := publisher.Ask("PUBLISH news " + text); count != "2" && sent < test.least<<20-messageBytes {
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
