package cluster

import (
	"net"
	"strconv"
	"strings"
	"testing"

	connection "kvorum/client"
)

// What could break: a request that was routed before the handover of its slot runs during it, so that its write is lost, or a client
// of the plain port is redirected.

// pinnedSlot is a cluster in which a MIGRATE that gets no answer can pin the key {06S}pinned of slot 0.
type pinnedSlot struct {
	*Cluster
	t        *testing.T
	from, to *Node
	silent   net.Conn // the target of MIGRATE
	pinner   plainClient
}

// startPinned makes the key with a command and 5000 elements, so that commands on all of them are long.
func startPinned(t *testing.T, create string) *pinnedSlot {
	c := startPlain(t, "kkk", "", "--enable-debug-command", "yes")
	p := &pinnedSlot{Cluster: c, t: t, from: c.Masters[0], to: c.Masters[1]}
	p.from.Must(withElements(create, "{06S}pinned")...)
	return p
}

func (p *pinnedSlot) pin() {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		p.t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	p.pinner = p.send("MIGRATE 127.0.0.1 " + port + " {06S}pinned 0 600000 COPY")
	if p.silent, err = l.Accept(); err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { p.silent.Close() })
}

func withElements(words ...string) []string {
	for i := range 5000 {
		words = append(words, strconv.Itoa(i))
	}
	return words
}

// send sends a request to the source on a connection of its own.
func (p *pinnedSlot) send(request string) plainClient {
	conn, err := net.Dial("tcp", p.from.address())
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { conn.Close() })
	client := plainClient{connection.New(conn, waitTimeout), p.t}
	client.send(request)
	return client
}

func (p *pinnedSlot) awaitClient(field string) {
	p.Until("a client with "+field, func() bool { return strings.Contains(p.from.Ask("CLIENT", "LIST"), field) })
}

// moveAndUnpin migrates the slot, and ends the pin while its requests are held.
func (p *pinnedSlot) moveAndUnpin() {
	p.to.Must("DEBUG", "SLOTMIGRATION", "PREVENT-FAILOVER", "1")
	p.from.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "0", "NODE", p.to.ID)
	awaitMove(p.t, p.Cluster, p.from, "failover-granted")
	if _, err := p.silent.Write([]byte("+OK\r\n+OK\r\n")); err != nil {
		p.t.Fatal(err)
	}
	p.pinner.wantNext("+OK")
	p.to.Must("DEBUG", "SLOTMIGRATION", "PREVENT-FAILOVER", "0")
	awaitMove(p.t, p.Cluster, p.from, "success")
}

func TestBlockedClientIsNotServedDuringAHandover(t *testing.T) {
	t.Parallel()
	p := startPinned(t, "RPUSH")
	p.from.Must(withElements("SADD", "{06S}set")...)
	blocked := p.send("BLMOVE {06S}jobs {06S}pinned LEFT LEFT 0")
	p.awaitClient("flags=b")
	p.pin()
	p.from.Must("SORT", "{06S}set", "STORE", "{06S}jobs")
	p.moveAndUnpin()
	blocked.wantNext("-MOVED 0 " + p.to.address())
	if length := p.to.Ask("LLEN", "{06S}jobs"); length != "5000" {
		t.Errorf("%s jobs", length)
	}
}

func TestPlainPortFollowsALongCommandToTheNewOwner(t *testing.T) {
	t.Parallel()
	p := startPinned(t, "SADD")
	reader := dialPlain(t, p.from)
	p.Until("that the node executes the client's requests itself", func() bool {
		first, before := reader.passedOn(), reader.passedOn() // INFO itself asks a node
		reader.want("SCARD {06S}pinned => :5000")
		return reader.passedOn()-before == before-first
	})
	p.pin()
	reader.send("SMEMBERS {06S}pinned", "SCARD {06S}pinned")
	p.awaitClient("cmd=smembers")
	p.moveAndUnpin()
	if have := reader.next(); !strings.HasPrefix(have, "*5000 ") {
		t.Errorf("%.80s", have)
	}
	reader.wantNext(":5000")
}
