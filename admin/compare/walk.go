package compare

import (
	"math"
	"slices"
	"strconv"

	"kvorum/client"
	"kvorum/data/ds/hll"
	"kvorum/resp"
)

// A value is read by a walk: a series of steps, each of which is one command. The steps of many walks share a round trip.
//
//	string, list, zset   its step, until a piece is short
//	set                  its step, until the cursor is 0
//	hash                 hashPiece ─► hashTTLs, until the cursor is 0
//	stream               streamEntries* ─► streamLastID ─► streamGroups ─► streamPending* for each group
//	other types          wholePart for each command of client.KeyType.Whole
//
// Before these come valueSize, and for a large collection valueLength: see sizes.go. A second walk of one step reads the key's TTL.

type step uint8

const (
	ended step = iota
	keyExpiry
	valueSize
	valueLength
	stringPiece
	listPiece
	zsetPiece
	setPiece
	hashPiece
	hashTTLs
	streamEntries
	streamLastID
	streamGroups
	streamPending
	wholePart
)

// The pieces of a string are the same for all servers, because each is hashed by itself. Those of collections adapt to their elements.
const (
	firstStringBytes = 16 << 10 // holds any HyperLogLog
	stringBytes      = 256 << 10
	firstElements    = 32
	elementsMax      = 512
)

type walk struct {
	key    string
	kind   string // the key's type when the walk began
	state  *State
	step   step
	at     int64    // bytes, elements or parts that were read
	size   int64    // bytes or elements to ask for next
	cursor string   // of SSCAN and HSCAN, or the first stream ID to ask for
	names  []string // the fields whose TTLs are to be read, or the groups whose pending entries are

	first      step  // the first one that reads the value
	bytes      int64 // of the value; 0 for a large collection once meanBytes is known
	meanBytes  int64 // of an element of a large collection
	pieceBytes int64 // expected of the next piece of a collection
}

// beginWalk returns the walk that reads a value of the state's type.
func (r *Reader) beginWalk(key string, s *State) walk {
	w := walk{key: key, kind: s.Type, state: s, size: firstElements, cursor: "0"}
	switch s.Type {
	case "string":
		w.step, w.size = stringPiece, firstStringBytes
	case "list":
		w.step = listPiece
	case "zset":
		w.step = zsetPiece
	case "set":
		w.step = setPiece
	case "hash":
		w.step = hashPiece
	case "stream":
		w.step, w.cursor = streamEntries, "-"
	default:
		t, known := client.KeyTypeOf(s.Type)
		s.Partial, s.Opaque = t.Sketch || !known, !known
		if known {
			w.step = wholePart
		}
	}
	w.first = w.step
	switch {
	case w.first == ended: // nothing is read of an unknown type
	case r.withholdsSizes && w.first != stringPiece:
		w.bytes = assumedBytes
	default:
		w.step = valueSize
	}
	return w
}

func itoa(n int64) string { return strconv.FormatInt(n, 10) }

// lastOfFirstString spares each short string the formatting of a number.
var lastOfFirstString = itoa(firstStringBytes - 1)

// ask makes the request of a walk's step.
func (r *Reader) ask(w *walk) {
	switch w.step {
	case keyExpiry:
		if r.ExactExpiry {
			r.request("PEXPIRETIME", w.key)
		} else {
			r.request("PTTL", w.key)
		}
	case valueSize:
		if w.first == stringPiece {
			r.request("STRLEN", w.key)
		} else {
			r.askMemoryUsage(w.key)
		}
	case valueLength:
		t, _ := client.KeyTypeOf(w.kind)
		r.request(t.LengthFor(w.key)...)
	case stringPiece:
		if w.at == 0 {
			r.request("GETRANGE", w.key, "0", lastOfFirstString)
		} else {
			r.request("GETRANGE", w.key, itoa(w.at), itoa(w.at+w.size-1))
		}
	case listPiece:
		r.request("LRANGE", w.key, itoa(w.at), itoa(w.at+w.size-1))
	case zsetPiece:
		r.request("ZRANGE", w.key, itoa(w.at), itoa(w.at+w.size-1), "WITHSCORES")
	case setPiece:
		r.request("SSCAN", w.key, w.cursor, "COUNT", itoa(w.size))
	case hashPiece:
		r.request("HSCAN", w.key, w.cursor, "COUNT", itoa(w.size))
	case hashTTLs:
		r.request(append([]string{"HPEXPIRETIME", w.key, "FIELDS", strconv.Itoa(len(w.names))}, w.names...)...)
	case streamEntries:
		r.request("XRANGE", w.key, w.cursor, "+", "COUNT", itoa(w.size))
	case streamLastID:
		r.request("XINFO", "STREAM", w.key)
	case streamGroups:
		r.request("XINFO", "GROUPS", w.key)
	case streamPending:
		r.request("XPENDING", w.key, w.names[0], w.cursor, "+", itoa(elementsMax))
	case wholePart:
		t, _ := client.KeyTypeOf(w.kind)
		r.request(t.Whole[w.at].For(w.key)...)
	}
}

// take reads the reply to a walk's step, which is no error, and returns the next step. The request was sent at sentMs.
func (r *Reader) take(w *walk, sentMs int64) step {
	asked, before := w.size, r.in.bytes
	var next step
	switch w.step {
	case keyExpiry:
		r.takeExpiry(w.state, sentMs)
		return ended
	case valueSize:
		return r.afterSize(w, r.takeSize())
	case valueLength:
		return r.takeLength(w)
	case stringPiece:
		return r.takeString(w)
	case listPiece:
		count := r.in.array()
		w.state.value = r.in.sequence(w.state.value, count)
		next = w.pass(count)
	case zsetPiece:
		next = r.takeMembersWithScores(w)
	case setPiece:
		for count := r.beginScanReply(w); count > 0 && r.in.err == nil; count-- {
			w.state.value += r.in.digest()
		}
		next = w.scanOn(setPiece)
	case hashPiece:
		next = r.takeFields(w)
	case streamEntries:
		next = r.takeEntries(w)
	case hashTTLs:
		return r.takeFieldTTLs(w)
	case streamLastID:
		return r.takeLastID(w)
	case streamGroups:
		return r.takeGroups(w)
	case streamPending:
		return r.takePending(w)
	case wholePart:
		return r.takeWholePart(w)
	}
	r.fitPiece(w, 4*asked, (r.in.bytes-before)/asked)
	return next
}

// pass moves on by some bytes or elements, and repeats the step unless they are fewer than were asked for.
func (w *walk) pass(count int64) step {
	w.at += count
	if count < w.size {
		return ended
	}
	return w.step
}

func (r *Reader) takeExpiry(s *State, sentMs int64) {
	const noKey, noTTL = -2, -1
	switch ms := r.in.number(); {
	case ms == noKey:
		s.Type = ""
	case ms == noTTL:
	case r.ExactExpiry:
		s.Expiry = Expiry{AtMs: ms, Exact: true}
	default:
		s.Expiry = Expiry{AtMs: sentMs + min(ms, math.MaxInt64-sentMs)}
	}
}

func (r *Reader) takeString(w *walk) step {
	if w.at > 0 {
		size := r.in.head('$')
		w.state.value = w.state.value.then(r.in.digestOfString(size))
		return w.pass(size)
	}
	piece := r.in.text()
	w.state.value = digestOf(registersOf(piece))
	next := w.pass(int64(len(piece)))
	w.size = stringBytes
	return next
}

// registersOf returns a HyperLogLog in one encoding, and other strings as they are. Servers choose between the sparse and the dense form by
// their own settings, and PFCOUNT on a replica stores its result only there.
func registersOf(value []byte) []byte {
	if len(value) == firstStringBytes || !hll.Check(value) {
		return value
	}
	dense, ok := value, true
	if !hll.IsDense(value) {
		dense, ok = hll.AppendDense(nil, value)
	}
	if !ok {
		return value
	}
	hll.SetCached(dense, 0)
	return dense
}

// takeMembersWithScores reads scores as numbers: old servers write 17 digits, newer ones as few as possible, and some drop the sign of -0.
func (r *Reader) takeMembersWithScores(w *walk) step {
	count := r.in.array() / 2
	for i := int64(0); i < count && r.in.err == nil; i++ {
		member := r.in.digest()
		score, err := strconv.ParseFloat(string(r.in.text()), 64)
		if err != nil {
			r.in.unexpected()
		}
		if score == 0 {
			score = 0
		}
		w.state.value = w.state.value.then(member).then(digest(math.Float64bits(score)))
	}
	return w.pass(count)
}

// beginScanReply reads the cursor, and returns the number of elements. A server repeats an element only if it resizes the table
// during the iteration, so that looks like any other change of the value.
func (r *Reader) beginScanReply(w *walk) int64 {
	r.in.arrayOf(2)
	w.cursor = string(r.in.text())
	return r.in.array()
}

func (w *walk) scanOn(piece step) step {
	if w.cursor == "0" {
		return ended
	}
	return piece
}

func (r *Reader) takeFields(w *walk) step {
	w.names = w.names[:0]
	for count := r.beginScanReply(w) / 2; count > 0 && r.in.err == nil; count-- {
		field := r.in.text()
		if *r.knowsFieldTTLs {
			w.names = append(w.names, string(field))
		}
		w.state.value += digestOf(field).then(r.in.digest())
	}
	if len(w.names) > 0 {
		return hashTTLs
	}
	return w.scanOn(hashPiece)
}

func (r *Reader) takeFieldTTLs(w *walk) step {
	const noField = -2
	ttls, count := &w.state.fields, r.in.array()
	if count != int64(len(w.names)) { // the first versions with this command reply nothing for a key that is gone
		w.state.Changed = true
		r.in.sequence(0, count)
		return ended
	}
	for _, name := range w.names {
		switch atMs := r.in.number(); {
		case atMs == noField:
			w.state.Changed = true
		case atMs >= 0:
			field := digestOf([]byte(name))
			ttls.count++
			ttls.names += field
			ttls.times += field.then(digest(atMs))
			ttls.sumMs += atMs
		}
	}
	return w.scanOn(hashPiece)
}

func (r *Reader) takeWholePart(w *walk) step {
	t, _ := client.KeyTypeOf(w.kind)
	if t.Name == client.JSONType {
		w.state.value = digestOf(canonicalDocument(r.in.text()))
	} else {
		w.state.value = w.state.value.then(r.in.digest())
	}
	w.at++
	if int(w.at) == len(t.Whole) {
		return ended
	}
	return wholePart
}

// field returns a field of a reply that has names and values in turn.
func field(v resp.Value, name string) resp.Value {
	for pair := range slices.Chunk(v.Elems, 2) {
		if len(pair) == 2 && string(pair[0].Str) == name {
			return pair[1]
		}
	}
	return resp.Value{}
}
