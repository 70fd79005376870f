package backend

import (
	"bytes"
	"strconv"
	"strings"

	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/netloop"
	"kvorum/proxy/order"
	"kvorum/resp"
)

// step is one request of the handshake of a connection.
type step struct {
	words []string
	// tolerates reports whether the connection can be used after an error reply; nil: after none.
	tolerates func(reply []byte) bool
	// read gets a reply that is a string, and returns why the connection cannot be used, or "". It may be nil.
	read func(reply []byte) (problem string)
}

func anyError([]byte) bool { return true }

// noHello reports whether a server before Redis 6 has answered HELLO. Its replies are in the older protocol then, which every client
// understands that speaks the newer one.
func noHello(reply []byte) bool { return bytes.HasPrefix(reply, []byte("-ERR unknown command")) }

// handshake returns what a server has to answer before a connection is ready.
func (k *Conn) handshake() (steps []step) {
	s, o := k.Backend.Server, k.Backend.Group.Settings
	if o.Dialect.Protocol != nil {
		return nil
	}
	switch who := k.Credentials(); {
	case who != Credentials{} && k.Kind.Login != nil:
		steps = append(steps, step{words: client.Login(who.User, who.Password), tolerates: needsNoPassword})
	case who != Credentials{}:
		steps = append(steps, step{words: client.Login(who.User, who.Password)})
	case k.Kind.Login != nil: // the server may have got a password since it let the client in without one
		steps = append(steps, step{words: []string{"PING"}, tolerates: func(reply []byte) bool { return !rejectsCredentials(reply) }})
	}
	if k.Kind.Use == PasswordChecks { // the proxy reports failed logins, because it knows whose they are
		steps = append(steps, step{words: client.SetName(client.PasswordCheckName), tolerates: anyError})
	}
	if k.Kind.Proto == 3 {
		steps = append(steps, step{words: []string{"HELLO", "3"}, tolerates: noHello})
	}
	if db := s.DB + int(k.Kind.DB); db != 0 && k.Kind.Use != Urgent { // a busy server refuses SELECT
		steps = append(steps, step{words: []string{"SELECT", strconv.Itoa(db)}})
	}
	if k.Kind.Name != (ConnName{}) {
		steps = append(steps, step{words: []string{"CLIENT", "SETNAME", k.Kind.Name.Value()}, tolerates: anyError})
	}
	if k.Kind.NoTouch {
		steps = append(steps, step{words: []string{"CLIENT", "NO-TOUCH", "ON"}})
	}
	if k.Kind.Replica && o.Cluster {
		steps = append(steps, step{words: []string{"READONLY"}})
	}
	if o.Migration != "" && s.InCluster { // a move back ends the connections that have this name
		steps = append(steps, step{words: []string{"CLIENT", "SETNAME", o.Migration}})
	}
	if o.Migration != "" && !s.InCluster { // Owner.Admits needs the run_id
		steps = append(steps, step{RunIDRequest, anyError, k.readRunID})
	}
	if k.needsMaster() {
		steps = append(steps, k.roleSteps()...)
	}
	if identify, ok := k.identityStep(); ok {
		steps = append(steps, identify)
	}
	switch {
	case k.Kind.Use == Private:
		steps = append(steps, step{words: []string{"CLIENT", "ID"}, tolerates: anyError})
	case len(steps) == 0 && (o.Follows || k.Kind.Replica):
		// The system accepts connections for a server that hangs. What was not sent to it can go to its successor.
		steps = append(steps, step{words: []string{"PING"}, tolerates: anyError})
	}
	return steps
}

// Opened begins the handshake, and returns false if the connection is not needed any more.
func (k *Conn) Opened(c *netloop.Conn) bool {
	if k.state == broken {
		return false
	}
	k.socket = c
	c.Send(k.beginHandshake())
	return true
}

// beginHandshake is called when the connection is made, and returns the requests of the handshake.
func (k *Conn) beginHandshake() (requests []byte) {
	k.Backend.Group.Loop.connections += int64(k.Sockets())
	k.state, k.steps, k.openedAt = handshaking, k.handshake(), k.Backend.Group.Loop.Now()
	for _, s := range k.steps {
		requests = resp.AppendCommandStrings(requests, s.words...)
	}
	if len(k.steps) == 0 {
		k.Admit()
	}
	return requests
}

// Admit sends the requests that have waited for the end of the handshake, unless the server has turned out to be a former master.
func (k *Conn) Admit() {
	if k.demoted {
		k.Abort("it is a replica, and the Sentinels name no other master yet")
		return
	}
	a := &k.Backend.away
	k.state, k.readyAt = ready, k.Backend.Group.Loop.Now()
	k.Backend.Server.reachedAt.Store(k.readyAt)
	a.reply, a.slow, a.rejects = nil, false, false
	k.startSending()
	k.wakeWaiters()
}

// readHandshake reads the replies to the handshake and returns how many bytes it has consumed.
func (k *Conn) readHandshake(in []byte) (consumed int) {
	if len(k.steps) == 0 { // the connection waits for its Owner
		k.Abort("it sent an unsolicited reply")
		return 0
	}
	for ; len(k.steps) > 0; k.steps = k.steps[1:] {
		var c resp.ReplyCutter
		n, ended, err := c.Next(in[consumed:])
		if err != nil {
			k.Abort(err.Error())
			return consumed
		}
		if !ended {
			return consumed // the replies are short: the next call begins once more
		}
		reply, tolerates := in[consumed:consumed+n], k.steps[0].tolerates
		if reply[0] == '-' && (tolerates == nil || !tolerates(reply) || isFull(reply)) {
			k.Refusal = bytes.Clone(reply)
			k.Abort("it refuses the proxy: " + strings.TrimSpace(string(reply[1:])))
			return consumed
		}
		if reply[0] == ':' {
			k.ClientID = bytes.Clone(bytes.TrimSpace(reply[1:]))
		}
		if read := k.steps[0].read; read != nil && (reply[0] == '$' || reply[0] == '=') {
			if problem := read(reply); problem != "" {
				k.Abort(problem)
				return consumed
			}
		}
		if k.needsMaster() && saysReplica(reply) {
			k.demoted = true
		}
		consumed += n
	}
	k.Backend.noteRoundTrip(k.openedAt)
	if k.Backend.Group.owner.Admits(k) {
		k.Admit()
	}
	return consumed
}

// RunIDRequest is the request whose reply has the run_id of a server.
var RunIDRequest = []string{"INFO", "server"}

// RunIDIn returns the run_id in a reply to RunIDRequest, "" if the reply has none.
func RunIDIn(reply []byte) string { return nodeinfo.Parse(string(reply)).RunID }

func (k *Conn) readRunID(reply []byte) (problem string) {
	k.RunID = RunIDIn(reply)
	return ""
}

// NoteRunID reads the reply to a RunIDRequest that was sent after the handshake.
func (k *Conn) NoteRunID(reply []byte) {
	k.RunID = RunIDIn(reply)
	if g := k.Backend.Group; bytes.HasPrefix(reply, []byte("-NOPERM ")) {
		g.noteIdentityDenied(k.runIDAsker(), g.Loop.Now())
	}
	k.noRunID = k.RunID == "" && !isLoading(reply) && !bytes.HasPrefix(reply, []byte("-BUSY "))
}

// QueryRunID sees to it that RunID is set, if the server tells it, before the reply to the connection's next request is delivered.
func (k *Conn) QueryRunID() {
	if k.RunID != "" || k.asksRunID || k.HidesRunID() {
		return
	}
	k.asksRunID = true
	q, request := &runIDQuery{conn: k}, resp.AppendCommandStrings(nil, RunIDRequest...)
	q.Asker = q
	k.Send(request)
	k.Ask(&q.Question, 1, len(request), k.Backend.Group.Loop.Now())
	k.Count(1, len(request))
}

// runIDQuery is the request of QueryRunID.
type runIDQuery struct {
	order.Question
	conn *Conn
}

// Wake is called when the reply has come, or the connection has ended.
func (q *runIDQuery) Wake() {
	q.conn.asksRunID = false
	if !q.Lost {
		q.conn.NoteRunID(q.Reply)
	}
}

// HidesRunID reports whether asking for the run_id is in vain: INFO is forbidden or renamed, or lacks the field.
func (k *Conn) HidesRunID() bool {
	g := k.Backend.Group
	return k.RunID == "" && (k.noRunID || g.Loop.Now() < g.identityDenied[k.runIDAsker()])
}

// runIDAsker returns the connection's key in Group.identityDenied. A user without INFO may still have CLUSTER MYID.
func (k *Conn) runIDAsker() string { return k.Credentials().Name() + " run_id" }
