package proxy

import (
	"bytes"
	"strconv"

	"kvorum/acl"
	"kvorum/base/ascii"
	"kvorum/base/num"
	"kvorum/base/refusal"
	"kvorum/command"
	"kvorum/command/conncmd"
	"kvorum/proxy/backend"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// Commands that concern only the connection of the client.

var (
	okReply   = []byte("+OK\r\n")
	pongReply = []byte("+PONG\r\n")
)

// intReply returns a number as it is sent.
func intReply(n int64) []byte { return append(num.AppendInt([]byte{':'}, n), "\r\n"...) }

func ping(s *session, args [][]byte) []byte {
	switch {
	case len(args) > 2:
		return wire.Line("-ERR wrong number of arguments for 'ping' command")
	case s.topics != nil && s.kind.Proto == 2:
		return resp.AppendCommand(nil, []byte("pong"), append(args[1:], nil)[0])
	case len(args) == 2:
		return resp.AppendBulk(nil, args[1])
	}
	return pongReply
}

func echo(_ *session, args [][]byte) []byte { return resp.AppendBulk(nil, args[1]) }

func quit(s *session, _ [][]byte) []byte {
	if !s.layout.options.Dialect.SilentQuit {
		s.Answer(okReply)
	}
	s.End()
	return nil
}

func role(*session, [][]byte) []byte { return []byte("*3\r\n$6\r\nmaster\r\n:0\r\n*0\r\n") }

// noCluster answers as a server does that is no node of a cluster: client libraries find out by this reply how to talk to it.
func noCluster(*session, [][]byte) []byte {
	return wire.Line("-ERR This instance has cluster support disabled")
}

func reset(s *session, _ [][]byte) []byte {
	s.forget()
	s.kind, s.name, s.noEvict = backend.Kind{Proto: 2}, "", false
	s.setReplies(repliesOn)
	s.welcome()
	return []byte("+RESET\r\n")
}

// errOneDatabase is the reply to a command that names a database in a pool whose clients have only one.
const errOneDatabase = "-ERR DB index is out of range: clients of this pool have only database 0"

const errOtherDatabase = "-ERR MOVE and the DB option of COPY are not supported in a pool with redis_db"

// leavesDatabase reports whether MOVE or COPY would write outside of the only database of a pool. The server gets the number as it is.
func (o *PoolOptions) leavesDatabase(r *rule, args [][]byte) bool {
	if !o.hasOneDatabase() {
		return false
	}
	for i := 3; i+1 < len(args); i++ {
		if n, _ := num.ParseInt64(args[i+1]); ascii.EqualFold(args[i], "db") && n != int64(o.DB) {
			return true
		}
	}
	return r.spec.Name == "move"
}

func (j *job) selectDB(r *rule, args [][]byte) []byte {
	b := j.loopPool
	n, isNumber := num.ParseInt64(args[1])
	switch {
	case n != 0 && b.layout.options.hasOneDatabase():
		return wire.Line(errOneDatabase)
	case !isNumber || n < 0 || n >= int64(b.databases) || j.mayBeDenied(r, args): // a server says whether there is such a database, or what is wrong
		if reply := j.runAlone(newSubrequest(j.anyLiveKey(), true, args...)); wire.IsError(reply) {
			return inPlainWords(reply)
		}
		b.databases = max(b.databases, int(n)+1)
	}
	j.kind.DB = int32(n)
	return okReply
}

// mayBeDenied reports whether the servers may not allow a request, which the proxy would answer itself, to the client's user.
func (j *job) mayBeDenied(r *rule, args [][]byte) bool {
	if j.loop.proxy.node != nil {
		return j.deniedAtNode(r, args)
	}
	_, why := j.checkRight(r, args)
	return why != acl.Allowed
}

// inPlainWords returns the error of a cluster node with one database as a server with one database words it, and adds the way out.
func inPlainWords(reply []byte) []byte {
	if bytes.HasPrefix(reply, []byte("-ERR SELECT is not allowed in cluster mode")) {
		return wire.Line("-ERR DB index is out of range: use database 0, or start all nodes of the cluster with cluster-databases")
	}
	return reply
}

func (j *job) noTouch(_ *rule, args [][]byte) []byte {
	reply := j.runAlone(newSubrequest(j.anyLiveKey(), true, args...))
	if !wire.IsError(reply) {
		j.kind.NoTouch = ascii.EqualFold(args[2], "on")
	}
	return reply
}

func noEvict(s *session, args [][]byte) []byte {
	if !ascii.EqualFold(args[2], "on") && !ascii.EqualFold(args[2], "off") {
		return wire.Line(command.ErrSyntax)
	}
	s.noEvict = ascii.EqualFold(args[2], "on")
	return okReply
}

// capabilities answers CLIENT CAPA. The proxy finds the masters itself, so it never redirects.
func capabilities(*session, [][]byte) []byte { return okReply }

func (j *job) hello(_ *rule, args [][]byte) []byte {
	o, problem := conncmd.ParseHello(args)
	if problem != "" {
		return wire.Line(problem)
	}
	if refusal.IsTool(string(o.Name)) {
		j.tool = true
		j.forgive()
	}
	if o.Login {
		if denied := j.logIn(backend.Credentials{User: string(o.User), Password: string(o.Password)}); denied != nil {
			return denied
		}
	} else if !j.authenticated && j.anonymous {
		j.tryAnonymous()
	}
	if !j.authenticated {
		return wire.Line(conncmd.ErrHelloNoAuth)
	}
	if o.Named {
		j.name = string(o.Name)
	}
	if o.Proto != 0 {
		j.kind.Proto = o.Proto
	}
	w := j.writer()
	w.Map(7)
	w.BulkString("server")
	w.BulkString("redis") // client libraries check this name
	w.BulkString("version")
	w.BulkString(j.loop.proxy.announcedVersion())
	w.BulkString("proto")
	w.Int(int64(j.kind.Proto))
	w.BulkString("id")
	w.Int(int64(j.id))
	w.BulkString("mode")
	w.BulkString("standalone")
	w.BulkString("role")
	w.BulkString("master")
	w.BulkString("modules")
	w.Array(0)
	return w.B
}

func setName(s *session, args [][]byte) []byte {
	if !conncmd.Printable(args[2]) {
		return wire.Line(conncmd.ErrClientName)
	}
	s.name = string(args[2])
	return okReply
}

func getName(s *session, _ [][]byte) []byte {
	w := s.writer()
	if s.name == "" {
		w.Null()
	} else {
		w.BulkString(s.name)
	}
	return w.B
}

func setInfo(s *session, args [][]byte) []byte {
	field := &s.lib
	switch {
	case ascii.EqualFold(args[2], "lib-ver"):
		field = &s.version
	case !ascii.EqualFold(args[2], "lib-name"):
		return wire.Line("-ERR Unrecognized option '" + command.Text(args[2]) + "'")
	}
	if !conncmd.Printable(args[3]) {
		return wire.Line("-ERR " + command.Text(args[2]) + " cannot contain spaces, newlines or special characters.")
	}
	*field = string(args[3])
	return okReply
}

func clientID(s *session, _ [][]byte) []byte { return intReply(int64(s.id)) }

// replyMode is what CLIENT REPLY has set.
type replyMode uint8

const (
	repliesOn replyMode = iota
	repliesOff
	replySkipped // the reply to the request with the number session.skipped is dropped
)

func clientReply(s *session, args [][]byte) []byte {
	switch {
	case ascii.EqualFold(args[2], "on"):
		s.setReplies(repliesOn)
		return okReply
	case ascii.EqualFold(args[2], "off"):
		s.setReplies(repliesOff)
	case !ascii.EqualFold(args[2], "skip"):
		return wire.Line(command.ErrSyntax)
	case s.replies != repliesOff:
		s.skipped = s.requests + 1
		s.setReplies(replySkipped)
	}
	return nil
}

// anyKey returns a key of a master that works, for a question that every server can answer.
func (b *loopPool) anyKey() []byte {
	if p := b.masterOf(placeholder); p.Server != nil && !p.Down() {
		return placeholder
	}
	for i := range 4 * len(b.group.Masters) {
		key := []byte(strconv.Itoa(i))
		if p := b.masterOf(key); p.Server != nil && !p.Down() {
			return key
		}
	}
	return placeholder
}
