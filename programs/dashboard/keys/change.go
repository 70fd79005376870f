package keys

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"strconv"

	"kvorum/admin/reach"
	"kvorum/admin/text"
	"kvorum/base/num"
	"kvorum/client"
	"kvorum/resp"
)

// Change is what a person does to a key.
type Change struct {
	Place
	Do    string `json:"do"`   // delete, expire, rename, create; or for an element add, set, remove, expire-field
	Type  string `json:"type"` // type of the value
	Name  Datum  `json:"name"` // name of the element, as in Element; for rename the new name of the key
	Value Datum  `json:"value"`
	Score string `json:"score"`
	Old   Datum  `json:"old"`     // the element's value as the person has seen it
	TTL   string `json:"seconds"` // seconds for expire and expire-field; "" removes the TTL
	Whole bool   `json:"whole"`   // set replaces a whole string, not a piece of it
	// Confirmed is the question that the person has agreed to: the key of an error, which begins with "ask.". It answers no other one.
	Confirmed string `json:"confirmed"`
}

// bytes returns what the text of a datum stands for.
func (d *Datum) bytes() (string, error) {
	if d.Cut {
		return "", text.Say("error.cut")
	}
	if d.Escaped {
		return text.Unescape(d.Text)
	}
	return d.Text, nil
}

// edit is a Change with its texts as bytes.
type edit struct {
	keyConn
	Change
	name, value string
}

// Change carries a change out, and returns where the key is afterwards.
func (s Store) Change(ctx context.Context, change Change) (Place, error) {
	name, errName := change.Name.bytes()
	value, errValue := change.Value.bytes()
	if err := cmp.Or(errName, errValue); err != nil {
		return Place{}, err
	}
	place := change.Place
	err := s.withKey(ctx, change.Place, func(c keyConn) (err error) {
		e := &edit{c, change, name, value}
		place.Key = text.Escape(c.key) // as a search has it, however it was typed
		switch change.Do {
		case "delete":
			_, err = c.about("UNLINK")
		case "expire":
			err = e.expire()
		case "expire-field":
			err = e.expireField()
		case "rename":
			place, err = s.rename(ctx, e)
		case "create", "add":
			err = e.add()
		case "set":
			err = e.set()
		case "remove":
			err = e.remove()
		default:
			err = text.Say("error.unknown", change.Do)
		}
		return unanswered(err)
	})
	return place, err
}

// unanswered turns the silence of a server that has been sent a request into an error that says so: the request may have been executed.
func unanswered(err error) error {
	if silence, ok := errors.AsType[*reach.Silence](err); ok {
		return text.Say(ResultUnknown, silence.Address, silence.Reason)
	}
	return err
}

// ResultUnknown is the key of the error of a change that may have been made.
const ResultUnknown = "error.unanswered"

// wantOne sends a command about the key, and returns the sentence with the key otherwise if the reply is 0.
func (e *edit) wantOne(otherwise, command string, rest ...string) error {
	v, err := e.about(command, rest...)
	if err == nil && v.Int == 0 {
		return text.Say(otherwise)
	}
	return err
}

func (e *edit) expire() error {
	if e.TTL == "" {
		_, err := e.about("PERSIST")
		return err
	}
	if err := e.checkTTL(); err != nil {
		return err
	}
	return e.wantOne("error.gone", "EXPIRE", e.TTL)
}

// checkTTL refuses a TTL that would make the server delete the key or the field at once.
func (e *edit) checkTTL() error {
	if seconds, err := strconv.ParseInt(e.TTL, 10, 64); err != nil || seconds < 1 {
		return text.Say("error.seconds")
	}
	return nil
}

func (e *edit) add() error {
	write := map[string][]string{
		"string": {"SET", e.key, e.value},
		"list":   {"RPUSH", e.key, e.value},
		"hash":   {"HSET", e.key, e.name, e.value},
		"set":    {"SADD", e.key, e.value},
		"zset":   {"ZADD", e.key, e.Score, e.value},
		"stream": {"XADD", e.key, "*", e.name, e.value},

		client.JSONType: {"JSON.SET", e.key, "$", e.value},
	}[e.Type]
	switch {
	case write == nil, (e.Type == "string" || e.Type == client.JSONType) && e.Change.Do == "add":
		return text.Say("error.unknown", e.Type)
	case e.Change.Do == "create":
		return e.guarded(func() error {
			v, err := e.about("EXISTS")
			if err == nil && v.Int != 0 {
				return text.Say("error.exists")
			}
			return err
		}, write)
	}
	// Without WATCH, which would keep failing on a busy queue.
	if e.Confirmed != "ask.gone" && e.gone() {
		return text.Say("ask.gone")
	}
	switch {
	case e.Type == "hash":
		return e.wantOne("error.exists", "HSETNX", e.name, e.value)
	case e.Type == "zset" && e.Confirmed != "ask.member":
		return e.wantOne("ask.member", "ZADD", "NX", e.Score, e.value)
	}
	_, err := e.send(write...)
	return err
}

// gone reports whether the server says that the key does not exist. Other errors are left to the write.
func (e *edit) gone() bool {
	v, err := e.about("TYPE")
	return err == nil && string(v.Str) == "none"
}

func (e *edit) set() error {
	switch e.Type {
	case "string":
		return e.setString()
	case client.JSONType:
		return e.guarded(e.unchanged("JSON.GET"), []string{"JSON.SET", e.key, "$", e.value})
	case "list":
		return e.guarded(e.unchanged("LINDEX", e.name), []string{"LSET", e.key, e.name, e.value})
	case "hash":
		return e.setField()
	}
	old, err := e.Old.bytes()
	switch {
	case err != nil:
		return err
	case e.Type == "set":
		return e.replaceMember("SISMEMBER", "ask.merge", old, []string{"SADD", e.key, e.value}, []string{"SREM", e.key, old})
	case e.Type == "zset":
		if _, ok := num.ParseFloat([]byte(e.Score)); !ok { // ZADD would fail, and ZREM would still remove the old member
			return text.Say("error.number", e.Score)
		}
		return e.replaceMember("ZSCORE", "ask.member", old, []string{"ZADD", e.key, e.Score, e.value}, []string{"ZREM", e.key, old})
	}
	return text.Say("error.unknown", e.Type)
}

// replaceMember adds before it removes: a key without members would lose its TTL. question is asked if the new member exists.
func (e *edit) replaceMember(ask, question, old string, add, remove []string) error {
	writes := [][]string{add, remove}
	if old == e.value {
		writes = writes[:1]
	}
	isMember := func(v resp.Value) bool { return !v.Null && (v.Type != ':' || v.Int != 0) }
	return e.guarded(func() error {
		v, err := e.about(ask, old)
		if err == nil && !isMember(v) {
			return text.Say("error.changed")
		}
		if err != nil || old == e.value || e.Confirmed == question {
			return err
		}
		v, err = e.about(ask, e.value)
		if err == nil && isMember(v) {
			return text.Say(question)
		}
		return err
	}, writes...)
}

// setString replaces a whole string, or overwrites a piece of it with as many bytes.
func (e *edit) setString() error {
	first, err := strconv.Atoi(e.name)
	if err != nil || first < 0 || e.Old.Size > pieceBytes {
		return text.Say("error.number", e.name)
	}
	if e.Whole { // a string that has grown since it was shown has another digest
		last := pieceBytes
		if e.Old.Cut { // the person replaces a long string, of which one piece was shown
			last = first + e.Old.Size - 1
		}
		return e.guarded(e.unchanged("GETRANGE", e.name, strconv.Itoa(last)), []string{"SET", e.key, e.value, "KEEPTTL"})
	}
	if len(e.value) != e.Old.Size {
		return text.Say("error.piece", e.Old.Size, len(e.value))
	}
	return e.guarded(e.unchanged("GETRANGE", e.name, strconv.Itoa(first+e.Old.Size-1)), []string{"SETRANGE", e.key, e.name, e.value})
}

func (e *edit) remove() error {
	switch e.Type {
	case "list": // no command removes by index, so the element gets a value that no other one has
		mark := "removed by the dashboard " + rand.Text()
		return e.guarded(e.unchanged("LINDEX", e.name), []string{"LSET", e.key, e.name, mark}, []string{"LREM", e.key, "1", mark})
	case "hash":
		return e.wantOne("error.changed", "HDEL", e.name)
	case "stream":
		return e.wantOne("error.changed", "XDEL", e.name)
	case "set":
		return e.wantOne("error.changed", "SREM", e.value)
	case "zset":
		return e.wantOne("error.changed", "ZREM", e.value)
	}
	return text.Say("error.unknown", e.Type)
}

// unchanged returns a check that a command about the key answers with the value that the person has seen.
func (e *edit) unchanged(command string, rest ...string) func() error {
	return func() error {
		v, err := e.elements(command, rest...)
		if err == nil && (v.Null || reach.Digest(&v) != e.Old.Digest) {
			return text.Say("error.changed")
		}
		if err == nil && len(v.Str) == 0 && e.gone() { // GETRANGE does not tell a missing key from an empty string
			return text.Say("error.gone")
		}
		return err
	}
}

// guardedTries is how often a change is tried while other clients write to other parts of the key.
const guardedTries = 20

// guarded sends writes as a transaction that runs only if the key has not changed since check has passed.
func (e *edit) guarded(check func() error, writes ...[]string) error {
	return e.transact(func() ([][]string, error) { return writes, check() })
}

// transact is guarded for writes that depend on what the key holds: prepare reads the key, and returns them.
func (e *edit) transact(prepare func() (writes [][]string, err error)) error {
	for range guardedTries {
		if _, err := e.about("WATCH"); err != nil {
			return err
		}
		writes, err := prepare()
		if err != nil {
			return err
		}
		if _, err := e.send("MULTI"); err != nil {
			return err
		}
		replies, err := e.Batch(append(writes, []string{"EXEC"})...)
		if err != nil {
			return err
		}
		result := replies[len(replies)-1]
		if err := cmp.Or(e.Failed(replies...), e.Failed(result.Elems...)); err != nil || !result.Null {
			return err
		}
	}
	return text.Say("error.changed")
}
