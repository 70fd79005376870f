package proxy

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/acl"
	"kvorum/base/refusal"
	"kvorum/proxy/order"
)

// An error reply is counted by whoever makes it. INFO adds the proxy's counts to the sums of the masters, so none is there twice.
//
//	Client.Answer, a lost connection ─► order.Calls.OwnError ─► ownError ─► counts, refusal.Recent, log
//	a server's error ─► Client.Relay, or package order alone: the server has counted it
//
// A job's reply may be either. It is a server's if a server has sent the job an error with the same code.

// noCommand is session.serving for input that is no request of a known command.
const noCommand = order.Current

const (
	errorLogEvery = 10 * time.Minute // shortest time between two log lines about one kind of error
	errorKindsMax = 256              // beyond so many kinds, the log does not tell commands apart
	loggedUserMax = 64               // characters of a user's name in the log

	// proxyClients sets the IDs of a proxy's clients apart from those of its node, with which it shares a refusal.Recent.
	proxyClients = 1 << 63
)

// ErrorCounts are the errors that a pool has replied itself.
type ErrorCounts struct {
	ByCode map[string]uint64     // the proxy has only a few codes
	Denied map[acl.Reason]uint64 // requests and logins that the proxy has denied by its own rules
	// LoginsDeniedByServers are the failed logins that a server has checked and counted.
	LoginsDeniedByServers uint64
}

// Total returns the number of error replies.
func (c ErrorCounts) Total() (n uint64) {
	for _, count := range c.ByCode {
		n += count
	}
	return n
}

// Denials yields all denials, with their reasons as ACL LOG names them.
func (c ErrorCounts) Denials() iter.Seq2[string, uint64] {
	return func(yield func(string, uint64) bool) {
		for _, why := range []acl.Reason{acl.DeniedCommand, acl.DeniedKey, acl.DeniedChannel, acl.DeniedDatabase} {
			if !yield(why.String(), c.Denied[why]) {
				return
			}
		}
		yield(acl.DeniedLogin.String(), c.Denied[acl.DeniedLogin]+c.LoginsDeniedByServers)
	}
}

// errorStats is what a pool knows of its own errors. Any goroutine may use it.
type errorStats struct {
	recent *refusal.Recent

	mu     sync.Mutex
	counts ErrorCounts
	kinds  map[errorKind]*errorLog
}

// errorKind is what one line of the log stands for.
type errorKind struct {
	code, command string
	refusal       bool // of an application: see package refusal
}

// errorLog says when a kind of error was logged last, and how many there have been since.
type errorLog struct {
	at    int64 // netloop.Server.Mono
	since int
}

func newErrorStats() *errorStats {
	e := &errorStats{recent: &refusal.Recent{}, kinds: map[errorKind]*errorLog{}}
	e.reset()
	return e
}

func (e *errorStats) reset() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.counts = ErrorCounts{ByCode: map[string]uint64{}, Denied: map[acl.Reason]uint64{}}
}

// read returns a copy of the counts.
func (e *errorStats) read() ErrorCounts {
	e.mu.Lock()
	defer e.mu.Unlock()
	return ErrorCounts{maps.Clone(e.counts.ByCode), maps.Clone(e.counts.Denied), e.counts.LoginsDeniedByServers}
}

// change calls f with the counts.
func (e *errorStats) change(f func(c *ErrorCounts)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	f(&e.counts)
}

// countToLog is told of count errors of a kind. It returns how many the log has to report now, which is mostly 0.
func (e *errorStats) countToLog(kind errorKind, count int, now int64) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.kinds) >= errorKindsMax && e.kinds[kind] == nil {
		kind.command = ""
	}
	last := e.kinds[kind]
	if last == nil {
		kind.code = strings.Clone(kind.code) // it is a part of a reply
		e.kinds[kind] = &errorLog{at: now}
		return count
	}
	last.since += count
	if now-last.at < int64(errorLogEvery) {
		return 0
	}
	count, *last = last.since, errorLog{at: now}
	return count
}

// errorHeadMax is how much of an error tells its code, and that of the reason of a refused EXEC.
const errorHeadMax = 64

// errorHead returns the beginning of an error reply, and its code.
func errorHead(reply []byte) (head, code string) {
	head = string(bytes.TrimSpace(reply[:min(len(reply), errorHeadMax)]))
	code, _, _ = strings.Cut(head[1:], " ")
	return head, code
}

// ownError is order.Calls.OwnError.
func ownError(cl *order.Client, reply []byte, command uint16, count int) {
	s := cl.Owner.(*session)
	if command == order.Current {
		command = s.serving
	}
	head, code := errorHead(reply)
	s.loopPool.pool.errors.change(func(c *ErrorCounts) { c.ByCode[code] += uint64(count) })
	s.reportError(head, code, command, count)
}

// reportError tells kvorum status and the log of an error. The log never gets its text, which may quote the request.
func (s *session) reportError(head, code string, command uint16, count int) {
	pool, kind := s.loopPool.pool, errorKind{code: code}
	if command != noCommand {
		kind.command = s.loop.names[command]
	}
	user := s.userName
	if why, ok := refusal.Of(head, kind.command); ok && !s.tool && !refusal.IsTool(s.name) {
		kind.code, kind.refusal = why.String(), true
		pool.errors.recent.Add(refusal.Refusal{
			Code: why, Client: s.id | proxyClients, AtMs: time.Now().UnixMilli(), Command: kind.command, User: user, Address: s.remote(),
		})
	}
	count = pool.errors.countToLog(kind, count, s.loop.net.Now)
	if count == 0 {
		return
	}
	if s.job != nil {
		user = cmp.Or(s.job.claimedUser, user)
	}
	log, request := pool.proxy.log.Noticef, "an unknown or invalid request"
	if kind.refusal {
		log = pool.proxy.log.Warningf
	}
	if kind.command != "" {
		request = strings.ToUpper(strings.ReplaceAll(kind.command, "|", " "))
	}
	log("Pool %s: replied %s to %s of user %.*q at %s %s", pool.name, kind.code, request, loggedUserMax, user, s.remote(), soFar(count))
}

// soFar returns the end of a log line for which countToLog has returned count.
func soFar(count int) string {
	return fmt.Sprintf("(%d of this kind since the last report; at most one report in %d minutes)", count, errorLogEvery/time.Minute)
}

// countDenied counts a request or a login that the proxy denies by its own rules. The error reply is counted when it is sent.
func (s *session) countDenied(why acl.Reason) {
	s.loopPool.pool.errors.change(func(c *ErrorCounts) { c.Denied[why]++ })
}

// forgive says that the client's failed attempts to get in were checks.
func (s *session) forgive() { s.loopPool.pool.errors.recent.Forgive(s.id | proxyClients) }

// serverCodesMax bounds job.serverCodes: scripts can make up codes. The oldest one gives way.
const serverCodesMax = 8

// ServerError is told of an error that a server has sent to the job. It implements order.Question.Errors.
func (j *job) ServerError(reply []byte) {
	_, code := errorHead(reply)
	if !slices.Contains(j.serverCodes, code) {
		j.serverCodes = append(j.serverCodes[max(len(j.serverCodes)+1-serverCodesMax, 0):], code)
	}
}

// isOwnError reports whether a reply is an error that no server has counted.
func (j *job) isOwnError(reply []byte) bool {
	if len(reply) == 0 || reply[0] != '-' {
		return false
	}
	_, code := errorHead(reply)
	return !slices.Contains(j.serverCodes, code)
}

// answer sends the job's reply.
func (j *job) answer(reply []byte) {
	if j.isOwnError(reply) {
		j.Answer(reply)
	} else {
		j.Relay(reply)
	}
}

// performQueued is perform for a command of a transaction, whose error becomes an element of the reply to EXEC.
func (j *job) performQueued(r *rule, args [][]byte) []byte {
	j.serverCodes = nil
	reply := j.perform(r, args)
	if j.isOwnError(reply) {
		ownError(&j.Client, reply, r.id, 1)
	}
	return reply
}

// deniedFields are the fields of INFO that count denials.
var deniedFields = []struct {
	why  acl.Reason
	name string
}{{acl.DeniedLogin, "auth"}, {acl.DeniedCommand, "cmd"}, {acl.DeniedKey, "key"}, {acl.DeniedChannel, "channel"}}

// errorInfo returns what the pool adds to the sections Stats and Errorstats of its masters, as the text of INFO.
func (b *loopPool) errorInfo(asksFor func(title string) bool) string {
	c := b.pool.errors.read()
	if node := b.loop.proxy.node; node != nil {
		if node.selfConn(b) != nil {
			return "" // the node is one of the masters, and its INFO includes these counts
		}
		c.Denied[acl.DeniedLogin] += c.LoginsDeniedByServers // that server is the node
	}
	var text strings.Builder
	if asksFor("Stats") {
		fmt.Fprintf(&text, "# Stats\ntotal_error_replies:%d\n", c.Total())
		for _, f := range deniedFields {
			fmt.Fprintf(&text, "acl_access_denied_%s:%d\n", f.name, c.Denied[f.why])
		}
	}
	if asksFor("Errorstats") {
		text.WriteString("# Errorstats\n")
		for _, code := range slices.Sorted(maps.Keys(c.ByCode)) {
			fmt.Fprintf(&text, "errorstat_%s:count=%d\n", code, c.ByCode[code])
		}
	}
	return text.String()
}

// addErrorFields adds the pool's own errors to the section Proxy.
func (pool *Pool) addErrorFields(s *section) {
	s.set("proxy_error_replies", fmt.Sprint(pool.errors.read().Total()))
	for code := range refusal.Codes {
		if value := pool.errors.recent.Newest(code, time.Now().UnixMilli()); value != "" {
			s.set(code.ProxyField(), value)
		}
	}
}
