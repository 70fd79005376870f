package proxy

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"kvorum/proxy/backend"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// When the servers decide who a client is (ClientOptions.ServerUsers), they enforce a change of its user on every request, because the
// client's connections are authenticated as this user. Two things escape them:
//
//   - A new connection has to authenticate, with the credentials that the client gave when it connected. If a server rejects them, the clients
//     that need the connection are disconnected, so that they authenticate again. Other clients go on, as at a server whose password has changed.
//   - Messages and invalidations come on connections of the pool's own user. So the proxy checks once a second that the user of a subscriber or a
//     tracking client still exists and may have its subscriptions, and disconnects the client if not, as a server does. A node's proxy port
//     has the node's users at hand, and also checks before each message.
//
// COMPAT: proxy-credentials: a server never disconnects a client because a password has changed.

// rejectionsEvery is the shortest time between two log lines of an event loop about rejected credentials.
const rejectionsEvery = 10 * time.Second

// Rejected implements backend.Owner: it disconnects the clients that wait for a connection whose server has rejected their credentials.
func (b *loopPool) Rejected(k *backend.Conn) {
	rejected := k.Kind.Login
	if b.logins[rejected.Credentials] == rejected {
		rejected.Checked = -int64(checkedFor) // the next AUTH asks a server
	}
	closed := k.CloseClients()
	for _, w := range k.Waiters() {
		if j := w.(*job); j.kind.Login == rejected { // otherwise the job only tries the credentials
			j.conn.Close()
			closed = true
		}
	}
	if now := b.loop.now(); closed && (b.rejectedAt == 0 || now-b.rejectedAt >= int64(rejectionsEvery)) {
		b.rejectedAt = now
		b.loop.proxy.log.Warningf("Pool %s: disconnecting clients of user %q: server %s rejects their credentials (%s). Either the user or its "+
			"password has changed, or the servers do not have the same users", b.pool.name, rejected.Name(), k.Backend.Server.Title, wire.ErrorText(k.Refusal))
	}
}

const (
	recheckEvery = time.Second
	recheckBatch = 512 // subscriptions in one ACL DRYRUN
)

// needsRecheck reports whether the client gets messages for which no server checks its permissions.
func (s *session) needsRecheck() bool {
	return s.kind.Login != nil && (s.topics != nil || s.tracking != nil)
}

// revokedAtNode disconnects a subscriber of a node's proxy port whose user has lost one of its channels, and reports whether it did.
// While the permissions stay the same it costs one comparison.
func (s *session) revokedAtNode() bool {
	host, atNode := s.conn.Data.(Host)
	if !atNode {
		return false
	}
	rules := host.Permissions()
	if rules == nil || rules == s.checkedRules {
		return false
	}
	if !s.mayHearAll(rules) {
		s.conn.Close()
		return true
	}
	s.checkedRules = rules
	return false
}

// recheckPermissions disconnects the clients that may not get their messages any more. It repeats itself while there are such clients.
func (b *loopPool) recheckPermissions() {
	subscriptions := map[string]map[topic]struct{}{} // by user; empty for a user whose clients only track keys
	b.eachClient(func(s *session) {
		if !s.needsRecheck() {
			return
		}
		b.loop.timers.Soon(&b.recheck, recheckEvery)
		if b.loop.proxy.node != nil { // the node itself disconnects the clients of a deleted user
			s.checkedRules = nil
			s.revokedAtNode()
			return
		}
		if subscriptions[s.userName] == nil {
			subscriptions[s.userName] = map[topic]struct{}{}
		}
		if s.topics != nil {
			maps.Copy(subscriptions[s.userName], s.topics.all)
		}
	})

	// The server that has allowed the subscriptions is asked, unless it still owes answers: it may hang.
	masters := append([]*backend.Backend{b.masterOf(b.anyKey())}, b.group.Masters...)
	at := slices.IndexFunc(masters, func(p *backend.Backend) bool { return b.rechecks[p] == 0 })
	if at < 0 {
		return
	}
	for user, all := range subscriptions {
		b.recheckUser(masters[at], user, all)
	}
}

// recheckUser asks the server whether a user still exists, and may have some subscriptions.
func (b *loopPool) recheckUser(p *backend.Backend, user string, subscriptions map[topic]struct{}) {
	b.dryRun(p, user, []string{"PING"}, func(reply []byte) {
		if bytes.HasPrefix(reply, []byte("-ERR User '")) && bytes.HasSuffix(reply, []byte("' not found\r\n")) {
			b.disconnectUser(user, func(*session) bool { return true })
		}
	})
	var names [topicKinds][]string
	for t := range subscriptions {
		names[t.kind] = append(names[t.kind], t.name)
	}
	for kind := range topicKinds {
		for batch := range slices.Chunk(names[kind], recheckBatch) {
			b.recheckTopics(p, user, kind, batch)
		}
	}
}

// recheckTopics asks the server whether a user may subscribe to some channels or patterns. If not, it asks for each of them, and then
// disconnects the user's subscribers of those that are denied.
func (b *loopPool) recheckTopics(p *backend.Backend, user string, kind topicKind, names []string) {
	command := kind.prefix() + "subscribe"
	b.dryRun(p, user, append([]string{command}, names...), func(reply []byte) {
		if !deniesChannel(reply) {
			return
		}
		denied, open := map[topic]bool{}, len(names)
		hasDenied := func(s *session) bool {
			return s.topics != nil && slices.ContainsFunc(slices.Collect(maps.Keys(s.topics.all)), func(t topic) bool { return denied[t] })
		}
		for _, name := range names {
			b.dryRun(p, user, []string{command, name}, func(reply []byte) {
				denied[topic{kind, name}] = deniesChannel(reply)
				open--
				if open == 0 {
					b.disconnectUser(user, hasDenied)
				}
			})
		}
	})
}

// deniesChannel reports whether a reply to ACL DRYRUN says that the user may not have a channel. If the user has lost the command, the
// server says only that, and a subscriber stays, as at a server.
func deniesChannel(reply []byte) bool { return bytes.HasSuffix(reply, []byte("' channel\r\n")) }

// dryRun asks the server by ACL DRYRUN whether a user may send a request. done gets the reply, or a nil one if the server has not answered.
func (b *loopPool) dryRun(p *backend.Backend, user string, request []string, done func(reply []byte)) {
	b.rechecks[p]++
	question := resp.AppendCommandStrings(nil, append([]string{"ACL", "DRYRUN", user}, request...)...)
	p.Query(backend.Kind{Proto: 2}, question, 1, func(reply []byte) {
		b.rechecks[p]--
		if b.rechecks[p] == 0 {
			delete(b.rechecks, p)
		}
		done(reply)
	})
}

// disconnectUser disconnects those clients of a user of the servers for which a condition holds.
func (b *loopPool) disconnectUser(user string, affected func(s *session) bool) {
	b.eachClient(func(s *session) {
		if s.kind.Login != nil && s.userName == user && affected(s) {
			s.conn.Close()
		}
	})
}
