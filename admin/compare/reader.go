package compare

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/wire"
	"kvorum/client"
	"kvorum/resp"
)

// Reader reads keys from the selected database of a server. After an error the connection cannot be used any more.
type Reader struct {
	// ExactExpiry has the reader ask for times of expiry (PEXPIRETIME, from Redis 7.0 on) instead of remaining times.
	ExactExpiry bool
	// ExchangeBytes is about how many bytes of replies are asked for at once. The server buffers them, and serves nobody else meanwhile.
	ExchangeBytes int64
	// Asking has ASKING precede each request, so that a cluster node serves the slots that it imports.
	Asking bool

	in       replies
	requests []byte
	walks    []walk

	knowsFieldTTLs *bool // nil until the server was asked
	withholdsSizes bool  // it has refused MEMORY USAGE
}

const (
	defaultExchangeBytes = 128 << 10
	inlineSendBytes      = 16 << 10 // requests of this size fit into the buffer of any socket
)

// NewReader returns a Reader. Others may use the connection between its calls.
func NewReader(conn *wire.Conn) *Reader {
	return &Reader{ExchangeBytes: defaultExchangeBytes, in: replies{conn: conn}}
}

// exchange sends the requests, and calls read for their replies.
func (r *Reader) exchange(read func()) error {
	sent := make(chan error, 1)
	send := func(requests []byte) { sent <- r.in.conn.Send(requests) }
	if len(r.requests) <= inlineSendBytes {
		send(r.requests)
	} else { // a server with much to reply may stop reading until the replies are taken
		go send(r.requests)
	}
	read()
	if r.in.err != nil {
		return r.in.err
	}
	if err := <-sent; err != nil {
		return r.in.conn.Failed(nil, err)
	}
	r.requests = r.requests[:0]
	if cap(r.in.scratch) > 4*chunkBytes {
		r.in.scratch = nil
	}
	return nil
}

func (r *Reader) request(words ...string) {
	if r.Asking {
		r.requests = resp.AppendCommandStrings(r.requests, "ASKING")
	}
	r.requests = resp.AppendCommandStrings(r.requests, words...)
}

// passAsking must be called before each reply to a request.
func (r *Reader) passAsking() {
	if r.Asking {
		r.mustAnswer()
		r.in.text()
	}
}

// mustAnswer fails if the next reply is an error.
func (r *Reader) mustAnswer() {
	if reply := r.in.refusal(); reply != nil {
		r.in.err = wire.Replied(r.in.conn.Address, reply.Text)
	}
}

// aboutChangedKey are in the errors for a key that has been deleted, or has got another type, since TYPE.
var aboutChangedKey = []string{"WRONGTYPE", "wrong Redis type", "not found", "key does not exist", "no such key", "NOGROUP"}

// answered reports whether the next reply is no error. One that concerns only the key is noted in its state.
func (r *Reader) answered(s *State) bool {
	reply := r.in.refusal()
	switch {
	case reply == nil:
		return r.in.err == nil
	case client.IsReply(reply, "MOVED "):
		s.Redirect = Moved
	case client.IsReply(reply, "ASK "):
		s.Redirect = Ask
	case slices.ContainsFunc(aboutChangedKey, func(part string) bool { return strings.Contains(reply.Text, part) }):
		s.Changed = true
	default:
		r.in.err = wire.Replied(r.in.conn.Address, reply.Text)
	}
	return false
}

// Scan takes one step of SCAN. An iteration begins and ends with the cursor "0".
func (r *Reader) Scan(cursor, pattern string, count int) (next string, keys []string, err error) {
	r.request("SCAN", cursor, "COUNT", strconv.Itoa(count), "MATCH", pattern)
	err = r.exchange(func() {
		r.passAsking()
		r.mustAnswer()
		r.in.arrayOf(2)
		next = string(r.in.text())
		keys = make([]string, 0, count)
		for n := r.in.array(); n > 0 && r.in.err == nil; n-- {
			keys = append(keys, string(r.in.text()))
		}
	})
	return next, keys, err
}

// Types sets each state to one with nothing but the key's Type, or a Redirect.
func (r *Reader) Types(keys []string, states []State) error {
	clear(states)
	return r.askTypes(keys, states)
}

// askTypes completes the states that have no type.
func (r *Reader) askTypes(keys []string, states []State) error {
	for i, key := range keys {
		if !states[i].Exists() {
			r.request("TYPE", key)
		}
	}
	return r.exchange(func() {
		for i := range states {
			s := &states[i]
			if s.Exists() {
				continue
			}
			r.passAsking()
			if r.answered(s) {
				s.Type = typeName(r.in.text())
			}
		}
	})
}

func typeName(reply []byte) string {
	if string(reply) == "none" {
		return ""
	}
	for _, t := range client.KeyTypes() {
		if t.Name == string(reply) {
			return t.Name // without an allocation
		}
	}
	return string(reply)
}

// Read sets the state of each key. If a state comes with a Type, that is taken as a guess, which saves a round trip. After a wrong
// guess the state is Changed.
func (r *Reader) Read(keys []string, states []State) error {
	for i := range states {
		guess := states[i].Type
		states[i] = State{}
		if t, known := client.KeyTypeOf(guess); known && !t.Module { // the server may lack a module
			states[i].Type = guess
		}
	}
	if err := r.askTypes(keys, states); err != nil {
		return err
	}
	r.walks = r.walks[:0]
	for i := range states {
		s := &states[i]
		if !s.Exists() {
			continue
		}
		r.walks = append(r.walks, walk{key: keys[i], state: s, step: keyExpiry})
		if w := r.beginWalk(keys[i], s); w.step != ended {
			r.walks = append(r.walks, w)
		}
		if s.Type == "hash" {
			if err := r.probeFieldTTLs(keys[i]); err != nil {
				return err
			}
		}
	}
	for open := r.walks; len(open) > 0; {
		var err error
		if open, err = r.advance(open); err != nil {
			return err
		}
	}
	for i := range states {
		if s := &states[i]; !s.Exists() { // it was guessed, or has been deleted since
			*s = State{Redirect: s.Redirect}
		}
	}
	return nil
}

// advance takes one step of the first walks, and returns all that are still open. Those that have begun stay in front: the sooner a value
// is complete, the less likely it changes meanwhile.
func (r *Reader) advance(walks []walk) (open []walk, err error) {
	some := r.fitting(walks)
	for i := range some {
		r.ask(&some[i])
	}
	nowMs := time.Now().UnixMilli()
	err = r.exchange(func() {
		for i := range some {
			r.passAsking()
			switch w := &some[i]; {
			case w.step == valueSize && w.first != stringPiece && r.refusesSize():
				w.step = r.afterSize(w, assumedBytes)
			case r.answered(w.state):
				w.step = r.take(w, nowMs)
			default:
				w.step = ended
			}
		}
	})

	first := len(some)
	for i := len(some) - 1; i >= 0; i-- {
		if some[i].step != ended {
			first--
			walks[first] = some[i]
		}
	}
	return walks[first:], err
}

// probeFieldTTLs finds out once whether the fields of the server's hashes can have TTLs.
func (r *Reader) probeFieldTTLs(key string) error {
	if r.knowsFieldTTLs != nil {
		return nil
	}
	_, err := r.in.conn.Do("HPEXPIRETIME", key, "FIELDS", "1", "")
	reply, replied := errors.AsType[*client.ReplyError](err)
	if err != nil && !replied {
		return err
	}
	r.knowsFieldTTLs = new(!replied || !strings.Contains(reply.Text, "unknown command"))
	return nil
}

// Libraries returns the function libraries of the server as if they were keys, by their names.
func (r *Reader) Libraries() (map[string]State, error) {
	v, err := r.in.conn.Do("FUNCTION", "LIST", "WITHCODE")
	all := map[string]State{}
	for _, library := range v.Elems {
		fields := client.Fields(library)
		all[fields["library_name"]] = State{Type: "library", value: digestOf([]byte(fields["library_code"]))}
	}
	return all, err
}
