package proxy

import (
	"bytes"
	"cmp"
	"strconv"
	"strings"

	"kvorum/acl"
	"kvorum/client"
	"kvorum/netloop"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// step is one request of the greeting of a link.
type step struct {
	words []string
	// tolerates reports whether the link can be used after an error reply; nil: after none.
	tolerates func(reply []byte) bool
}

func anyError([]byte) bool { return true }

// noHello reports whether a server before Redis 6 has answered HELLO. Its replies are in the older protocol then, which every client
// understands that speaks the newer one.
func noHello(reply []byte) bool { return bytes.HasPrefix(reply, []byte("-ERR unknown command")) }

// credentials returns how the link logs in.
func (k *link) credentials() credentials {
	if k.kind.login != nil {
		return k.kind.login.credentials
	}
	return credentials{k.peer.server.access.User, k.peer.server.access.Password}
}

// greeting returns what a server has to answer before a link is ready.
func (k *link) greeting() (steps []step) {
	s, o := k.peer.server, k.peer.group.settings
	if o.dialect.Protocol != nil {
		return nil
	}
	switch who := k.credentials(); {
	case who != credentials{} && k.kind.login != nil:
		steps = append(steps, step{client.Login(who.user, who.password), needsNoPassword})
	case who != credentials{}:
		steps = append(steps, step{words: client.Login(who.user, who.password)})
	case k.kind.login != nil: // the server may have got a password since it let the client in without one
		steps = append(steps, step{[]string{"PING"}, func(reply []byte) bool { return !rejectsCredentials(reply) }})
	}
	if k.kind.proto == 3 {
		steps = append(steps, step{[]string{"HELLO", "3"}, noHello})
	}
	if db := s.db + int(k.kind.db); db != 0 && k.kind.use != kills { // a busy server refuses SELECT
		steps = append(steps, step{words: []string{"SELECT", strconv.Itoa(db)}})
	}
	if k.kind.name != (linkName{}) {
		steps = append(steps, step{[]string{"CLIENT", "SETNAME", k.kind.name.Value()}, anyError})
	}
	if k.kind.noTouch {
		steps = append(steps, step{words: []string{"CLIENT", "NO-TOUCH", "ON"}})
	}
	if k.kind.replica && o.cluster {
		steps = append(steps, step{words: []string{"READONLY"}})
	}
	if o.migration != "" && s.inCluster { // a move back ends the connections that have this name
		steps = append(steps, step{words: []string{"CLIENT", "SETNAME", o.migration}})
	}
	if o.migration != "" && !s.inCluster { // Owner.Admits needs the run_id
		steps = append(steps, step{whoRuns, anyError})
	}
	if k.needsMaster() {
		steps = append(steps, k.roleSteps()...)
	}
	switch {
	case k.kind.use == private:
		steps = append(steps, step{[]string{"CLIENT", "ID"}, anyError})
	case len(steps) == 0 && (o.follows || k.kind.replica):
		// The system accepts connections for a server that hangs. What was not sent to it can go to its successor.
		steps = append(steps, step{[]string{"PING"}, anyError})
	}
	return steps
}

// opened greets the server, and returns false if the link is not needed any more.
func (k *link) opened(c *netloop.Conn) bool {
	if k.state == broken {
		return false
	}
	k.conn = c
	c.Send(k.beginGreeting())
	return true
}

// beginGreeting is called when the connection is made, and returns the requests of the greeting.
func (k *link) beginGreeting() (requests []byte) {
	k.peer.group.loop.connections += int64(k.connections())
	k.state, k.greets = greeting, k.greeting()
	for _, s := range k.greets {
		requests = resp.AppendCommandStrings(requests, s.words...)
	}
	if len(k.greets) == 0 {
		k.greeted()
	}
	return requests
}

// greeted sends the requests that have waited for the end of the greeting, unless the server has turned out to be a former master.
func (k *link) greeted() {
	if k.demoted {
		k.fail("it is a replica, and the Sentinels name no other master yet")
		return
	}
	a := &k.peer.away
	k.state, k.readyAt = ready, k.peer.group.loop.now()
	a.reply, a.slow, a.rejects = nil, false, false
	k.send(k.waiting)
	k.waiting = nil
	k.wakeJobs()
}

// acceptGreeting reads the replies to the greeting and returns how many bytes it has consumed.
func (k *link) acceptGreeting(in []byte) (consumed int) {
	if len(k.greets) == 0 { // the link waits for its Owner
		k.fail("it sent an unsolicited reply")
		return 0
	}
	for ; len(k.greets) > 0; k.greets = k.greets[1:] {
		var c resp.ReplyCutter
		n, ended, err := c.Next(in[consumed:])
		if err != nil {
			k.fail(err.Error())
			return consumed
		}
		if !ended {
			return consumed // the replies are short: the next call begins once more
		}
		reply, tolerates := in[consumed:consumed+n], k.greets[0].tolerates
		if reply[0] == '-' && (tolerates == nil || !tolerates(reply)) {
			k.refusal = bytes.Clone(reply)
			k.fail("it refuses the proxy: " + strings.TrimSpace(string(reply[1:])))
			return consumed
		}
		if reply[0] == ':' {
			k.id = bytes.Clone(bytes.TrimSpace(reply[1:]))
		}
		if reply[0] == '$' || reply[0] == '=' {
			k.runID = runIDIn(reply)
		}
		if k.needsMaster() && saysReplica(reply) {
			k.demoted = true
		}
		consumed += n
	}
	if k.peer.group.owner.Admits(k) {
		k.greeted()
	}
	return consumed
}

// credentials are a user and a password. The user "" is the one that AUTH with a password alone means; without a password, too, they
// stand for a client that has not logged in.
type credentials struct{ user, password string }

// name returns the name of the user.
func (c credentials) name() string { return cmp.Or(c.user, acl.DefaultName) }

// login is credentials that the servers have accepted. Clients with the same credentials share it, and so their links.
type login struct {
	credentials
	checked int64 // when a server has accepted them last
}

// rejectsCredentials reports whether a reply in the greeting of a link says that its credentials are not valid, or that it needs some.
func rejectsCredentials(reply []byte) bool {
	return wire.IsWrongPassword(reply) || bytes.HasPrefix(reply, []byte("-NOAUTH"))
}

// needsNoPassword reports whether a reply to AUTH says that the user default has no password any more: the link works without one.
func needsNoPassword(reply []byte) bool {
	return bytes.HasPrefix(reply, []byte("-ERR AUTH <password> called without any password")) ||
		bytes.HasPrefix(reply, []byte("-ERR Client sent AUTH, but no password is set"))
}

// whoRuns is the request whose reply has the run_id of a server.
var whoRuns = []string{"INFO", "server"}

// runIDIn returns the run_id in a reply to whoRuns, "" if the reply has none.
func runIDIn(reply []byte) string { return client.ParseInfo(string(reply))["run_id"] }
