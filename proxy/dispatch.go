package proxy

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"kvorum/base/ascii"
	"kvorum/command"
	"kvorum/proxy/backend"
	"kvorum/proxy/order"
	"kvorum/resp"
)

// serveRequest sends loop.request, which is in[from:to], on its way. It returns false if the request has to wait, and is to be served
// once more.
func (s *session) serveRequest(in []byte, from, to int) bool {
	args := s.loop.request.Args
	r := s.loopPool.ruleOf(args)
	if r == nil {
		s.serving = noCommand
		return s.serveUnknown(args)
	}
	s.serving = r.id
	if s.atReplica && !r.reads && !s.alone() { // a write must not overtake a read that is on its way to a replica
		return false
	}
	if s.special {
		if verdict := s.admit(r, args); verdict != admitted {
			return verdict == dealtWith
		}
		if s.loopPool.replyCache.Options != nil {
			if verdict := s.useCache(r, in, from, to); verdict != admitted {
				return verdict == dealtWith
			}
		}
	}
	switch {
	case !r.spec.ArityOK(len(args)) && r.way > inParts:
		s.refuse(r, r.spec.ErrArity())
	case isKeyless(r, args):
		if !s.serveKeyless(r, in, from, to) {
			return false
		}
	case r.way == toKeys:
		s.toKeys(r, in, from, to)
	case r.way == inParts && len(args) > 1+r.step+r.tail:
		s.sample(args[1+int(s.requests)%((len(args)-1-r.tail)/r.step)*r.step])
		s.split(r, in, from, to)
	case r.way == inParts:
		s.toKeys(r, in, from, to)
	default:
		if !s.serveOther(r, in, from, to) {
			return false
		}
	}
	s.last = r.id
	return true
}

// serveOther does what serveRequest does for the rarer ways.
func (s *session) serveOther(r *rule, in []byte, from, to int) bool {
	args := s.loop.request.Args
	if r.direct != nil && r.direct(s, r, args) {
		s.toKeys(r, in, from, to)
		return true
	}
	switch {
	case r.way == refused:
		s.say(r.why)
	case r.way == published:
		return s.publish(r, in, from, to)
	case r.way == here && (!r.guarded || s.kind.Login == nil):
		if r.alone && !s.alone() {
			return false
		}
		s.last = r.id // CLIENT INFO tells it
		s.Answer(r.answer(s, args))
	case !s.alone():
		return false
	case r.subscribes:
		s.beginSubscribe(r, args)
	default:
		s.beginRequest(r, args, (*job).perform)
	}
	return true
}

// perform runs the steps of a request, or lets the proxy answer it, if the servers allow the command to the client's user.
func (j *job) perform(r *rule, args [][]byte) []byte {
	if r.guarded {
		if refusal := j.askForRight(r, args); refusal != nil {
			return refusal
		}
	}
	if r.steps == nil {
		return r.answer(j.session, args)
	}
	return r.steps(j, r, args)
}

// placeholder is the key whose server gets requests without keys, as with nutcracker.
var placeholder = []byte("placeholder")

// toKeys sends a request to the server of its keys.
func (s *session) toKeys(r *rule, in []byte, from, to int) {
	lp, args := s.loop, s.loop.request.Args
	if r.otherDB && s.layout.options.leavesDatabase(r, args) {
		s.say(errOtherDatabase)
		return
	}
	key := lp.firstKey(r, args)
	place := s.layout.placeOf(key)
	if !r.oneKey && len(args) > 1 {
		if r.byText {
			s.noteEval(r, args[1])
		}
		if r.way == toKeys {
			s.noteSlots("", r, args, key)
			s.noteSplitTag(r, args, key)
		}
		if lp.isCrossPlace(s.layout, r, args, place) && !s.toleratesCrossPlace(r) {
			s.Answer(errCrossPlace(s.layout))
			return
		}
	}
	if r.keyed {
		s.noteRequest(r, key, to-from)
	} else if r.reads {
		place = s.layout.placeOf(s.loopPool.anyKey())
	}
	if s.layout.stampsElements(r) {
		s.scanElements(r, place, in)
		return
	}
	s.forward(r, place, in, from, to)
}

// run is a series of requests of one client to one server, which lie one behind the other in the input.
type run struct {
	conn     *backend.Conn // nil if there is no run
	from, to int
	bundled  bool // the requests are part of a pipeline over several servers
}

// flush sends the requests of the current run.
func (lp *loop) flush(in []byte) {
	switch r := &lp.run; {
	case r.conn == nil:
	case r.bundled:
		r.conn.Coalesce(in[r.from:r.to])
	default:
		r.conn.Send(in[r.from:r.to])
	}
	lp.run.conn = nil
}

// forward sends loop.request, which is in[from:to], to a place.
func (s *session) forward(r *rule, place int, in []byte, from, to int) {
	lp := s.loop
	k, again, problem := s.connFor(r, place)
	var request order.Request // the compiler would build a literal elsewhere and copy it, which makes the processor wait
	request.Bytes, request.Now, request.Command, request.Again = in[from:to], lp.net.Now, r.id, again
	request.Bundles = to < len(in) && s.bundles(again)
	if lp.request.Inline {
		request.Bytes = resp.AppendCommand(nil, lp.request.Args...)
	}
	if k == nil {
		if again >= order.IfNotDone {
			s.SetAside(&request, problem)
			return
		}
		s.loopPool.counts.ForwardErrors++
		s.Answer(problem)
		return
	}
	rewritten := lp.request.Inline
	if r.script && len(lp.request.Args) > 1 {
		if eval := s.bringScript(r, k, in); eval != nil {
			request.Bytes, rewritten = resp.AppendCommand(nil, eval...), true
		}
	}
	k.Expect(&s.Client, &request)
	k.Count(1, len(request.Bytes))
	switch run := &lp.run; {
	case rewritten:
		lp.flush(in)
		k.Send(request.Bytes)
	case run.conn == k && run.to == from:
		run.to = to
	default:
		lp.flush(in)
		run.conn, run.from, run.to, run.bundled = k, from, to, request.Bundles || from > 0 && s.bundles(again)
	}
}

// bundleWait is how long a reply waits for the replies to later requests of its pipeline, so that the client gets them in one write.
const bundleWait = 4 * time.Millisecond

// bundles reports whether the requests of a pipeline form a bundle. The replies of a single server come together anyway, and the slow log
// sees only the first request of a server's share.
func (s *session) bundles(again order.Again) bool {
	return (again != order.Never || len(s.layout.shards) > 1) && !s.loopPool.group.Settings.IsSlow(int64(bundleWait))
}

// connFor returns the connection that carries a request to a place, or an error reply, and says when the request is sent again.
func (s *session) connFor(r *rule, place int) (k *backend.Conn, again order.Again, problem []byte) {
	b, o := s.loopPool, s.layout.options
	if !s.Owed() { // requests keep their order only on one connection
		s.kind.Use, s.writes, s.resends, s.atReplica = r.use, false, false, false
	}
	switch {
	case !o.follows():
		s.resends = s.resends || r.byName
		if s.resends { // later requests are kept, too: their keys decide whether it may be sent again
			again = order.IfRefused
		}
	case r.reads:
		again = order.IfNoAnswer
	default:
		again = order.IfNotDone
	}
	if o.ReadReplicas && r.reads && r.keyed && (!r.cursor || b.masterAt(place) == b.group.Nobody) {
		if k = s.replicaConn(place); k != nil {
			s.resends, s.atReplica = true, true
			return k, order.IfNoAnswer, nil
		}
	}
	if k, problem = b.masterAt(place).ConnOf(&s.kind); k != nil && !r.reads {
		s.writes = true
		if !slices.Contains(s.wrote, k) {
			s.noteWrite(k)
		}
	} else if k == nil && place < 0 && o.Kind == Codis { // a job looks after the key's slot
		again = max(again, order.IfNotDone)
	}
	return k, again, problem
}

// replicaConn returns a connection to the replica that answers the client's reads of a place; nil if the master has to answer.
func (s *session) replicaConn(place int) *backend.Conn {
	shard := s.layout.shardOf(place)
	if shard < 0 || s.writes || s.watch != nil || s.tracking != nil || s.readsFromMaster(place) {
		return nil
	}
	readers := s.loopPool.readers[shard]
	if len(readers) == 0 {
		return nil
	}
	kind := s.kind
	kind.Replica = true
	p := readers[s.id%uint64(len(readers))] // a client stays with one replica, so that it never reads older data than before
	if k, _ := p.Conn(kind); k != nil && (k.Ready() || !p.Down()) {
		return k
	}
	return nil
}

// firstKey returns the key, or the channel, that decides where a request goes.
func (lp *loop) firstKey(r *rule, args [][]byte) []byte {
	if r.first > 0 && r.first < len(args) {
		return args[r.first]
	}
	if r.first > 0 && lp.proxy.dialect.MissingKeyIsEmpty {
		return nil
	}
	if keys := lp.keysOf(r, args); len(keys) > 0 {
		return keys[0]
	}
	return placeholder
}

// keysOf returns the keys of a request, or its channel. The result is valid until the next call.
func (lp *loop) keysOf(r *rule, args [][]byte) [][]byte {
	keys := lp.keys[:0]
	first, last, step, simple := r.spec.KeyRange(len(args))
	switch {
	case r.way == published:
		keys = append(keys, args[1])
	case simple:
		for i := first; i > 0 && i <= last && i < len(args); i += max(step, 1) {
			keys = append(keys, args[i])
		}
	case r.spec.ArityOK(len(args)):
		lp.refs, _ = r.spec.AppendKeys(args, lp.refs[:0]) // the server says what is wrong with a request whose keys cannot be found
		for _, ref := range lp.refs {
			if ref.Arg < len(args) {
				keys = append(keys, args[ref.Arg])
			}
		}
	}
	lp.keys = keys
	return keys
}

// isCrossPlace reports whether a request needs a key that is not at a place.
func (lp *loop) isCrossPlace(l *layout, r *rule, args [][]byte, place int) bool {
	if l.placeCount() == 1 || l.options.Place.Distribution == "random" {
		return false
	}
	for _, key := range lp.keysOf(r, args) {
		if l.placeOf(key) != place {
			return true
		}
	}
	return r.spec.Finds != nil && l.places != nil && r.spec.Finds(args) && hasCrossPlacePattern(l, args, place)
}

// hasCrossPlacePattern reports whether a pattern of SORT may name a key that is not at a place. A pattern whose star is outside of its hash tag
// always names keys of one place.
func hasCrossPlacePattern(l *layout, args [][]byte, place int) bool {
	for i := 2; i+1 < len(args); i++ {
		if !ascii.EqualFold(args[i], "by") && !ascii.EqualFold(args[i], "get") {
			continue
		}
		i++
		before, after, starred := bytes.Cut(args[i], []byte("*"))
		if !starred {
			continue
		}
		after, _, _ = bytes.Cut(after, []byte("->")) // a field of a hash follows
		for _, sample := range strings.Fields("0 1 a zz 42 key 1000000 some:longer:text") {
			if l.placeOf(slices.Concat(before, []byte(sample), after)) != place {
				return true
			}
		}
	}
	return false
}

// errCrossPlace returns the error for a request that needs keys of several servers at one moment.
func errCrossPlace(l *layout) []byte {
	const otherServers = "-CROSSSLOT Keys in request are on different servers: keys that are used together need the same hash tag"
	switch o := l.options; {
	case o.Kind == Cluster:
		return []byte("-CROSSSLOT Keys in request don't hash to the same slot: keys that are used together need the same hash tag, " +
			"as in {app}:a and {app}:b. Give the library a key prefix such as {app}, or use one master instead of a cluster\r\n")
	case !o.Dialect.BuiltInHashTag && o.Place.Tag == "":
		return []byte(otherServers + ", and the pool needs the directive hash_tag\r\n")
	}
	return []byte(otherServers + "\r\n")
}

// crossPlaceLogInterval is the shortest time between two lines about commands that name keys of several servers.
const crossPlaceLogInterval = time.Minute

// toleratesCrossPlace reports whether a command that names keys of several servers goes to the server of the first one. It counts
// the command then, and now and then writes to the log how many there were.
func (s *session) toleratesCrossPlace(r *rule) bool {
	return s.tolerates(r, "names keys of several servers and went to the server of the first one, as with twemproxy",
		"With a hash_tag, keys that belong together are on one server")
}

// toleratesKeyless does what toleratesCrossPlace does for a script that uses keys and is called without any.
func (s *session) toleratesKeyless(r *rule) bool {
	return s.tolerates(r, "names no keys although its script uses some, and went to a server that may not have them",
		"Pass keys as keys, not as arguments")
}

// tolerates is toleratesCrossPlace with the words of the log line.
func (s *session) tolerates(r *rule, what, advice string) bool {
	pool, o, now := s.loopPool.pool, s.layout.options, s.loop.net.Now
	if o.RefuseCrossPlace || o.Kind == Cluster {
		return false
	}
	count, last := pool.crossPlace.Add(1), pool.crossPlaceLoggedAt.Load()
	if !o.Dialect.QuietCrossShard && (last == 0 || now-last >= int64(crossPlaceLogInterval)) && pool.crossPlaceLoggedAt.CompareAndSwap(last, now) {
		pool.proxy.log.Warningf("Pool %s: %s %s (%d such commands so far). %s", pool.name, nameOf(r.spec), what, count, advice)
	}
	return true
}

// nameOf returns the name of a command as people write it: "CLIENT LIST".
func nameOf(spec *command.Spec) string {
	return strings.ToUpper(strings.ReplaceAll(spec.FullName(), "|", " "))
}
