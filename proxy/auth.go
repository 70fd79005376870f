package proxy

import (
	"crypto/subtle"
	"time"

	"kvorum/acl"
	"kvorum/client"
	"kvorum/proxy/backend"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// Who a client is can be decided in three ways: by the pool's one password, as with twemproxy; by an ACL file of the pool; and by the
// servers. In the last case the client's requests take connections that are logged in as its user, so the servers check every right, those
// of scripts too.

// checkedFor is how long credentials that a server has accepted are taken without asking again.
const checkedFor = time.Second

// welcome makes a client the user default, if this user needs no password.
func (s *session) welcome() {
	l := s.loopPool.layout
	s.authenticated, s.anonymous = false, l.options.Clients.ServerUsers
	switch host, atNode := s.conn.Data.(Host); {
	case atNode:
		s.welcomeAtNode(host)
	case l.users != nil && !l.users.Open(), l.asksOnlyPassword():
		s.anonymous = false
	case !s.anonymous:
		s.authenticated = true
	}
	s.become(acl.DefaultName)
}

// asksOnlyPassword reports whether the pool has no users, and a password that gives all permissions.
func (l *layout) asksOnlyPassword() bool { return l.users == nil && l.options.Clients.Password != "" }

// mayHaveUser reports whether a client can be a user.
func (l *layout) mayHaveUser(name string) bool {
	if l.users != nil {
		return l.users.Find(name) != nil
	}
	return name == acl.DefaultName || l.options.Clients.ServerUsers
}

// become makes the client a user.
func (s *session) become(name string) {
	l := s.loopPool.layout
	s.leaveQuota()
	s.userName, s.user = name, nil
	if l.users != nil {
		s.user = l.users.Find(name)
	}
	s.quota = s.loopPool.pool.quotas.of(name, l.options)
	s.review()
}

// tryAnonymous lets a client in that has not logged in, if the servers let such a client in.
func (j *job) tryAnonymous() {
	l, problem := j.checkAtServer(backend.Credentials{})
	switch {
	case l != nil:
		j.authenticated, j.kind.Login = true, l
	case string(problem[:min(len(problem), len("-NOAUTH"))]) != "-NOAUTH" && !j.canceled: // no server has answered: the client may try again
		j.answer(problem)
		j.End()
	}
	j.anonymous, j.serverCodes = false, nil // the server has refused the proxy's question, and not the client's request
	j.review()
}

func (j *job) auth(_ *rule, args [][]byte) []byte {
	if len(args) > 3 {
		return wire.Line("-ERR syntax error")
	}
	who := backend.Credentials{Password: string(args[len(args)-1])}
	if len(args) == 3 {
		who.User = string(args[1])
	}
	if refusal := j.logIn(who); refusal != nil {
		return refusal
	}
	return okReply
}

// logIn makes the client a user, or returns the error reply.
func (j *job) logIn(who backend.Credentials) (refusal []byte) {
	l, name := j.loopPool.layout, who.Name()
	o := &l.options.Clients
	j.claimedUser = name
	switch {
	case !l.mayHaveUser(name), l.users != nil && l.users.Login([]byte(name), []byte(who.Password)) == nil:
		j.countDenied(acl.DeniedLogin)
		return wire.Line("-WRONGPASS invalid username-password pair or user is disabled.")
	case l.users != nil, o.ServerUsers:
	case o.Password == "":
		if who.User != acl.DefaultName { // some client libraries always log in as default, and a server without a password lets them
			return wire.Line("-ERR Client sent AUTH, but no password is set")
		}
	case subtle.ConstantTimeCompare([]byte(who.Password), []byte(o.Password)) != 1:
		j.authenticated = false
		j.review()
		j.countDenied(acl.DeniedLogin)
		return wire.Line("-ERR invalid password")
	}
	if o.ServerUsers {
		accepted, problem := j.checkAtServer(who)
		if accepted == nil {
			j.noteServerLogin(problem)
			return problem
		}
		if j.loopPool.layout.setup != l.setup { // a reload has come meanwhile, and the user may be gone
			return j.logIn(who)
		}
		j.kind.Login, j.evals, j.evalsRO = accepted, false, false
	}
	j.authenticated, j.anonymous = true, false
	j.become(name)
	j.forgive()
	return nil
}

// noteServerLogin is told why a server has not let the client in. Only the proxy knows the client, so it reports a wrong password.
func (j *job) noteServerLogin(problem []byte) {
	if !wire.IsWrongPassword(problem) {
		return
	}
	j.loopPool.pool.errors.change(func(c *ErrorCounts) { c.LoginsDeniedByServers++ })
	if !j.isOwnError(problem) { // else it is reported when it is sent
		head, code := errorHead(problem)
		j.reportError(head, code, j.serving, 1)
	}
}

// loginsMax is how many credentials a loopPool remembers.
const loginsMax = 4096

// checkAtServer asks a server whether it accepts credentials, and returns its error if it does not.
func (j *job) checkAtServer(who backend.Credentials) (*backend.Login, []byte) {
	if host, atNode := j.conn.Data.(Host); atNode {
		return j.checkAtNode(host, who)
	}
	b := j.loopPool
	if l := b.logins[who]; l != nil && !b.layout.options.Clients.CheckEachLogin && j.loop.now()-l.Checked < int64(checkedFor) {
		return l, nil
	}
	var reply []byte
	if who == (backend.Credentials{}) { // only a new connection tells: an old one stays authenticated when the server gets a password
		e := newSubrequest(j.anyLiveKey(), true, wire.Words("PING")...)
		e.kind = &backend.Kind{Login: passwordProbe, Proto: 2}
		reply = j.runAlone(e)
	} else {
		reply = j.runAs(backend.Kind{Proto: 2, Use: backend.PasswordChecks}, newSubrequest(j.anyLiveKey(), true, wire.Words(client.Login(who.User, who.Password)...)...))
	}
	if wire.IsError(reply) {
		return nil, reply
	}
	return b.remember(who), nil
}

// remember returns the login for credentials that a server has just accepted.
func (b *loopPool) remember(who backend.Credentials) *backend.Login {
	if b.logins[who] == nil {
		if len(b.logins) == loginsMax {
			clear(b.logins)
		}
		b.logins[who] = &backend.Login{Credentials: who}
	}
	b.logins[who].Checked = b.loop.now()
	return b.logins[who]
}

// nobodyLoggedIn is the login of connections that send no password.
var nobodyLoggedIn = &backend.Login{}

// passwordProbe is the login of the connection that finds out whether a password is needed.
var passwordProbe = &backend.Login{IsProbe: true}

// runAs does what run does, on connections of another kind than the client's.
func (j *job) runAs(kind backend.Kind, e *subrequest) []byte {
	e.kind = &kind
	return j.run(e)
}

// askForRight returns an error reply if the servers would not let the client's user send a request, else nil.
func (j *job) askForRight(r *rule, args [][]byte) []byte {
	refusal, why := j.checkRight(r, args)
	if refusal != nil {
		j.countDenied(why)
		j.serverCodes = nil // a server's NOPERM was for the proxy's question
	}
	return refusal
}

// checkRight does what askForRight does, for a request that the proxy does not deny itself.
func (j *job) checkRight(r *rule, args [][]byte) (refusal []byte, why acl.Reason) {
	if j.kind.Login == nil {
		return nil, acl.Allowed
	}
	if int(r.id) >= len(j.loop.proxy.rules) { // servers do not know PROXY, which tells as much as the slow log
		args = wire.Words("SLOWLOG", "GET")
	}
	question := append(wire.Words("ACL", "DRYRUN", j.userName), args...)
	switch reply := j.runAs(backend.Kind{Proto: 2}, newSubrequest(j.anyLiveKey(), true, question...)); {
	case reply[0] == '+':
		return nil, acl.Allowed
	case wire.IsError(reply):
		return wire.Line("-NOPERM the proxy cannot ask the servers for the user's permissions with ACL DRYRUN: " + string(wire.ErrorText(reply))), acl.DeniedCommand
	case deniesChannel(reply):
		return wire.Line("-NOPERM " + string(wire.Text(reply))), acl.DeniedChannel
	default:
		return wire.Line("-NOPERM " + string(wire.Text(reply))), acl.DeniedCommand
	}
}

func whoAmI(s *session, _ [][]byte) []byte { return resp.AppendBulk(nil, []byte(s.userName)) }

// listUsers serves ACL USERS and ACL LIST.
func (j *job) listUsers(r *rule, args [][]byte) []byte {
	l := j.loopPool.layout
	users := l.users
	if users == nil && l.options.Clients.ServerUsers {
		return j.run(newSubrequest(j.anyLiveKey(), true, args...))
	}
	if users == nil {
		users = acl.New(j.loop.proxy.commands.ForRules())
		users.SetPassword(l.options.Clients.Password)
	}
	w := j.writer()
	w.Array(len(users.All()))
	for _, u := range users.All() {
		if r.spec.Name == "users" {
			w.BulkString(u.Name())
		} else {
			w.BulkString(u.Line())
		}
	}
	return w.B
}
