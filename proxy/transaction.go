package proxy

import (
	"slices"
	"strconv"

	"kvorum/base/num"
	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/proxy/backend"
	"kvorum/proxy/order"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// The proxy keeps the commands of a transaction until EXEC, and then sends MULTI, the commands and EXEC to the server of their keys in
// one piece. So a transaction takes the connection that clients share, and is sent again like any write. Only WATCH needs a private connection:
// the server forgets the watched keys with the connection, so EXEC fails, as if a key had changed, when the connection has ended.
//
// COMPAT: proxy-queued: the server sees the commands only at EXEC.

// transaction is the commands between MULTI and EXEC.
type transaction struct {
	queue  txnQueue
	key    []byte // the first key; nil if no command names one
	failed bool   // a command was refused
}

// watch is the keys that a client watches.
type watch struct {
	conn   *backend.Conn // nil if EXEC has to fail
	key    []byte
	asking bool // the keys are at the node that their slot is moving to

	slots map[string]int // in a cluster: each WATCH request, with the slot of its keys
}

// note remembers a WATCH request that a node of a cluster has accepted.
func (w *watch) note(e *subrequest) {
	if !w.conn.Backend.Server.InCluster {
		return
	}
	if w.slots == nil {
		w.slots = map[string]int{}
	}
	w.slots[string(e.request)] = slot.Of(e.key)
}

func multi(s *session, _ [][]byte) []byte {
	if s.txn != nil {
		return wire.Line("-ERR MULTI calls can not be nested")
	}
	s.txn = &transaction{}
	s.review()
	return okReply
}

func discard(s *session, _ [][]byte) []byte {
	if s.txn == nil {
		return wire.Line("-ERR DISCARD without MULTI")
	}
	s.txn = nil
	s.review()
	s.unwatch()
	return okReply
}

var queuedReply = []byte("+QUEUED\r\n")

// enqueue adds a command to the client's transaction, or refuses it.
func (s *session) enqueue(r *rule, args [][]byte) {
	t := s.txn
	if problem := s.unfitForTxn(r, args); problem != "" {
		s.refuse(r, problem)
		return
	}
	if int64(t.queue.bytes()+resp.CommandSizeMax(args)) > s.loop.proxy.inputMax {
		s.conn.Close()
		return
	}
	if keys := s.loop.keysOf(r, args); t.key == nil && s.loopPool.layout.pins(r) && len(keys) > 0 {
		t.key = append([]byte{}, keys[0]...)
	}
	if r.byText {
		s.noteEval(r, args[1])
	} else if r.spec.FullName() == "script|load" {
		s.loopPool.noteScript(args[2]) // a later command of the transaction may run it
	}
	t.queue.add(r, args)
	s.Answer(queuedReply)
}

// pins reports whether a command ties its transaction to one place. In a cluster a shard channel has a slot, as a key has.
func (l *layout) pins(r *rule) bool {
	return r.keyed || r.spec.Name == "spublish" && l.options.Kind == Cluster
}

// unfitForTxn returns why a command cannot be a part of the client's transaction, "" if it can.
func (s *session) unfitForTxn(r *rule, args [][]byte) string {
	l, t := s.loopPool.layout, s.txn
	switch {
	case r.spec.Flags&command.NoMulti != 0:
		return "-ERR Command not allowed inside a transaction"
	case r.way == refused:
		return r.why
	case l.options.hasOneDatabase() && slices.Contains([]string{"select", "swapdb", "flushall"}, r.spec.Name):
		return errOneDatabase
	case r.otherDB && l.options.leavesDatabase(r, args):
		return errOtherDatabase
	case r.txn == oneServer && len(s.loopPool.group.Masters) > 1:
		return "-CROSSSLOT " + nameOf(r.spec) + " needs the keys of all servers, and a transaction runs on one of them: send it outside of MULTI"
	case !l.pins(r):
		return ""
	case isKeyless(r, args):
		return "" // exec checks the script
	}
	first := t.key
	if first == nil {
		first = s.loop.firstKey(r, args)
	}
	s.noteSlots("MULTI", r, args, first)
	if s.loop.isCrossPlace(l, r, args, l.placeOf(first)) {
		return string(errCrossPlace(l))
	}
	return ""
}

var (
	multiRequest = resp.AppendCommandStrings(nil, "MULTI")
	execRequest  = resp.AppendCommandStrings(nil, "EXEC")
)

func (j *job) exec(*rule, [][]byte) []byte {
	t := j.txn
	if t == nil {
		return wire.Line("-ERR EXEC without MULTI")
	}
	j.txn, j.executing = nil, t
	defer func() { j.executing = nil }()
	j.review()
	defer j.unwatch()
	if t.failed {
		return wire.Line("-EXECABORT Transaction discarded because of previous errors.")
	}
	var missing []int // numbers of the calls whose scripts or functions do not exist
	for i, c := range t.queue.all() {
		if refusal := j.revoked(c); refusal != "" {
			return wire.Line(wire.ExecRefused + refusal[1:])
		}
		if !isKeyless(c.rule, c.args) {
			continue
		}
		refusal, absent := j.checkKeyless(c.rule, c.args, t.key != nil || j.watch != nil)
		if refusal != nil {
			return append([]byte(wire.ExecRefused), refusal[1:]...)
		}
		if absent {
			missing = append(missing, i)
		}
	}
	if j.tracking != nil {
		for _, c := range t.queue.all() {
			j.loopPool.trackers.note(j.session, c.rule, c.args)
		}
	}
	j.served = nil
	reply := j.execAtServer(t, missing)
	l := j.loopPool.layout
	needsProxy := func(r *rule) bool { return r.txn == beside || r.spec.Name == "select" || l.stampsElements(r) }
	if wire.IsError(reply) || wire.IsNull(reply) || !slices.ContainsFunc(t.queue.rules, needsProxy) {
		return reply
	}
	var scanned *backend.Conn
	if slices.ContainsFunc(t.queue.rules, l.stampsElements) {
		scanned = j.identified()
	}
	results, all := wire.Elements(reply), resp.AppendArrayHead(nil, len(t.queue.rules))
	for _, c := range t.queue.all() {
		switch {
		case j.canceled:
			return errGone
		case c.rule.spec.Name == "ssubscribe":
			all = append(all, wire.Line("-ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client")...)
		case c.rule.txn == beside:
			all = append(all, j.performQueued(c.rule, cloneArgs(c.args))...)
		case len(results) == 0:
			return wire.Line("-ERR the server has sent too few replies to the transaction")
		case l.stampsElements(c.rule):
			all, results = j.newElementScan(c.args, scanned).restamp(all, results[0]), results[1:]
		default:
			if db, ok := num.ParseInt64(c.args[len(c.args)-1]); c.rule.spec.Name == "select" && ok && !wire.IsError(results[0]) {
				j.kind.DB = int32(db)
			}
			all, results = append(all, inPlainWords(results[0])...), results[1:]
		}
	}
	return all
}

// execAtServer has the server of a transaction execute the commands that the proxy does not serve, and returns the reply to EXEC.
// missing has the numbers, in ascending order, of the calls that have to fail: see callOfNothing.
func (j *job) execAtServer(t *transaction, missing []int) []byte {
	e := &subrequest{key: t.key, request: multiRequest, count: 2, reads: true}
	evals := j.supplyScripts(e, &t.queue)
	own := false
	for i, c := range t.queue.all() {
		if c.rule.txn == beside {
			continue
		}
		if _, fails := slices.BinarySearch(missing, i); fails {
			c.request = resp.AppendCommand(nil, callOfNothing(c.args)...)
		} else if evals[i] != nil {
			c.request = resp.AppendCommand(nil, evals[i]...)
		}
		e.rest = appendRequest(e.rest, c.request)
		e.reads, own = e.reads && c.rule.reads, own || c.rule.txn == ownConn
		e.message = e.message || c.rule.way == published
		e.count++
		if e.key == nil && c.rule.way == published {
			e.key = j.liveOutletFor(c.rule, c.args[1])
		}
	}
	e.rest = append(e.rest, execRequest)
	if e.key == nil {
		e.key = j.loopPool.anyKey()
	}
	switch {
	case j.watch != nil:
		return j.execWatched(t, e)
	case e.count == 2:
		return []byte("*0\r\n")
	case own:
		return j.runPrivately(e, t.release)
	}
	return j.run(e)
}

// release gives up the private connection on which the transaction has run. SELECT has changed it, and if the server has refused
// MULTI, the connection still watches its keys.
func (t *transaction) release(k *backend.Conn, q *order.Question) {
	if len(q.Reply) == 0 || wire.IsError(q.Reply) || slices.ContainsFunc(t.queue.rules, func(r *rule) bool { return r.spec.Name == "select" }) {
		k.Close()
	} else {
		k.Release()
	}
}

// runAlone does what run does on a private connection, which is closed afterwards: the requests may have changed it.
func (j *job) runAlone(e *subrequest) []byte {
	return j.runPrivately(e, func(k *backend.Conn, _ *order.Question) { k.Close() })
}

// runPrivately does what run does on a private connection, and has release give that up.
func (j *job) runPrivately(e *subrequest, release func(*backend.Conn, *order.Question)) []byte {
	e.own = func(k *backend.Conn) *order.Question {
		q := j.send(k, e)
		j.awaitReply(k, q)
		release(k, q)
		return q
	}
	return j.run(e)
}

// execWatched does what execAtServer does, on the connection that watches the client's keys.
func (j *job) execWatched(t *transaction, e *subrequest) []byte {
	w, l := j.watch, j.loopPool.layout
	aborted := j.writer()
	aborted.NullArray()
	if t.key != nil {
		j.noteWatched(t.key)
	}
	switch {
	case t.key != nil && j.watchesElsewhere(t.key):
		if w.conn != nil && j.loopPool.masterOf(t.key) == w.conn.Backend { // the watched key has moved away
			return aborted.B
		}
		return append([]byte(wire.ExecRefused), errCrossPlace(l)[1:]...)
	case !j.updateWatchConn():
		return aborted.B
	case (l.options.Kind != Cluster || !w.conn.Backend.Server.InCluster) && j.loopPool.masterOf(w.key) != w.conn.Backend && l.options.Place.Distribution != "random":
		return aborted.B // another master has the keys now, and nobody has watched them there
	case !j.watchedKeysStay(t):
		return aborted.B
	}
	k := w.conn
	j.watch, e.asking = nil, w.asking
	q := j.send(k, e)
	j.awaitReply(k, q)
	t.release(k, q)
	reply, why := j.result(e, k, q)
	if why == backend.NotRefused {
		return reply
	}
	j.loopPool.pool.refreshMasters()
	return aborted.B
}

// watchedKeysStay reports whether the node still serves the watched keys that are in other slots than the transaction: a write to
// them at another node would go unnoticed. The node answers for the slot of the transaction when it gets EXEC.
func (j *job) watchedKeysStay(t *transaction) bool {
	w := j.watch
	for request, number := range w.slots {
		if t.key != nil && number == slot.Of(t.key) {
			continue
		}
		q := j.send(w.conn, &subrequest{request: []byte(request), count: 1})
		j.awaitReply(w.conn, q)
		if j.canceled || wire.IsError(q.Reply) || !w.conn.Ready() {
			return false
		}
	}
	return true
}

// updateWatchConn gives the connection that watches the client's keys the database and the protocol that the client has now, and reports whether
// the connection can be used. It cannot be used if the client has become another user since WATCH.
func (j *job) updateWatchConn() bool {
	k, kind := j.watch.conn, j.kind
	if k == nil || !k.Ready() || k.SocketClosing() {
		return false
	}
	accepts := func(request ...string) bool {
		q := j.send(k, newSubrequest(nil, true, wire.Words(request...)...))
		j.awaitReply(k, q)
		return !j.canceled && !wire.IsError(q.Reply) && k.Ready()
	}
	if kind.DB != k.Kind.DB && accepts("SELECT", strconv.Itoa(int(kind.DB))) {
		k.Kind.DB = kind.DB
	}
	if kind.Proto != k.Kind.Proto && !j.canceled && accepts("HELLO", strconv.Itoa(int(kind.Proto))) {
		k.Kind.Proto = kind.Proto
	}
	kind.Use = backend.Private
	if kind != k.Kind {
		k.Close()
	}
	return k.Ready()
}

// watchesElsewhere reports whether a key is on another server than the keys that the client watches.
func (s *session) watchesElsewhere(key []byte) bool {
	b, w := s.loopPool, s.watch
	return b.layout.options.Place.Distribution != "random" && b.masterOf(key) != b.masterOf(w.key)
}

func (j *job) watchKeys(r *rule, args [][]byte) []byte {
	l := j.loopPool.layout
	if j.txn != nil {
		return wire.Line("-ERR WATCH inside MULTI is not allowed")
	}
	j.noteSlots("", r, args, args[1])
	if j.watch != nil {
		j.noteWatched(args[1])
	}
	if j.loop.isCrossPlace(l, r, args, l.placeOf(args[1])) || j.watch != nil && j.watch.conn != nil && j.watchesElsewhere(args[1]) {
		j.unwatch()
		j.watch = &watch{key: args[1]} // a client that goes on must not get its transaction without the check
		return errCrossPlace(l)
	}
	e := newSubrequest(args[1], true, args...)
	if j.watch != nil {
		return j.watchMore(e)
	}
	var newest *backend.Conn
	e.own = func(k *backend.Conn) *order.Question {
		if newest != nil {
			newest.Release()
		}
		newest = k
		q := j.send(k, e)
		j.awaitReply(k, q)
		return q
	}
	reply, why := j.runOrGiveUp(e)
	if !wire.IsError(reply) {
		j.watch = &watch{conn: newest, key: args[1], asking: e.asking}
		j.watch.note(e)
		return reply
	}
	if newest != nil {
		newest.Close()
	}
	// A server that fails closes the connection. Clients that pipeline WATCH rely on this, or their transaction would run unchecked.
	j.final = j.final || newest == nil || why != backend.NotRefused
	return reply
}

// watchMore adds keys to those that the client watches.
func (j *job) watchMore(e *subrequest) []byte {
	w := j.watch
	k := w.conn
	if !j.updateWatchConn() {
		return okReply // EXEC fails anyway
	}
	e.asking = w.asking
	q := j.send(k, e)
	j.awaitReply(k, q)
	reply, why := j.result(e, k, q)
	if why != backend.NotRefused {
		k.Close()
		return okReply
	}
	if !wire.IsError(reply) {
		w.note(e)
	}
	return reply
}

func unwatch(s *session, _ [][]byte) []byte {
	s.unwatch()
	return okReply
}

var unwatchRequest = resp.AppendCommandStrings(nil, "UNWATCH")

// unwatch forgets the keys that the client watches.
func (s *session) unwatch() {
	w := s.watch
	s.watch = nil
	if w == nil || w.conn == nil {
		return
	}
	if k := w.conn; k.Ready() && k.Idle() {
		c := &cleanup{conn: k}
		c.Asker = c
		k.Send(unwatchRequest)
		k.Ask(&c.Question, 1, len(unwatchRequest), s.loop.now())
	} else {
		k.Close()
	}
}

// cleanup gives a private connection back when its server has answered UNWATCH.
type cleanup struct {
	order.Question
	conn *backend.Conn
}

// Wake is called when the reply has come.
func (c *cleanup) Wake() {
	k := c.conn
	k.Backend.Group.Loop.Net.Post(func() {
		if wire.IsError(c.Reply) {
			k.Close()
		} else {
			k.Release()
		}
	})
}
