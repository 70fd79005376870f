package keycmd

import (
	"kvorum/base/capability"
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/hash"
	"kvorum/data/rdb"
)

var (
	restoreSpec       = restoreRow("restore", "2.6.0", "generic", "Deserializes a DUMP payload into a key.", false)
	restoreAskingSpec = restoreRow("restore-asking", "3.0.0", "server", "Does what RESTORE does, for keys that move between nodes of a cluster.", true)
)

func restoreRow(name, since, group, summary string, asking bool) *command.Spec {
	flags := command.Write | command.DenyOOM | command.Loads
	if asking {
		flags |= command.Asking
	}
	return &command.Spec{
		Name: name, Since: since, Group: group, Summary: summary, SysCmd: asking,
		Complexity: "O(1) to create the new key and additional O(N*M) to reconstruct the serialized value, where N is the number of Redis objects composing the value and M their average size. For small string values the time complexity is thus O(1)+O(1*M) where M is small, so simply O(1). However for sorted set values the complexity is O(N*M*log(N)) because inserting values into sorted sets is O(log(N)).",
		Arity:      -4, Flags: flags, Categories: command.CatKeyspace | command.CatDangerous,
		History: []command.Change{
			{Since: "3.0.0", Text: "Added the `REPLACE` modifier."},
			{Since: "5.0.0", Text: "Added the `ABSTTL` modifier."},
			{Since: "5.0.0", Text: "Added the `IDLETIME` and `FREQ` options."},
		},
		Keys: []command.KeySpec{{Flags: command.OW | command.Update, Index: 1, Step: 1}},
		Args: []command.Arg{
			argKey,
			{Name: "ttl", Type: "integer"},
			{Name: "serialized-value", Type: "string"},
			{Name: "replace", Type: "pure-token", Token: "REPLACE", Since: "3.0.0", Optional: true},
			{Name: "absttl", Type: "pure-token", Token: "ABSTTL", Since: "5.0.0", Optional: true},
			{Name: "seconds", Type: "integer", Token: "IDLETIME", Since: "5.0.0", Optional: true},
			{Name: "frequency", Type: "integer", Token: "FREQ", Since: "5.0.0", Optional: true},
		},
		Handler: restore,
	}
}

const (
	errBusyKey    = "-BUSYKEY Target key name already exists."
	errTTL        = "-ERR Invalid TTL value, must be >= 0"
	errIdle       = "-ERR Invalid IDLETIME value, must be >= 0"
	errFreq       = "-ERR Invalid FREQ value, must be >= 0 and <= 255"
	errPayload    = "-ERR DUMP payload version or checksum are wrong"
	errDataFormat = "-ERR Bad data format"

	errTimedFields = "-ERR the hash has fields with TTLs, which the version of compatible-with does not know"
	errNewerStream = "-ERR the stream has state of XNACK, XADD IDMP or XCFGSET, which the version of compatible-with does not know"

	freqMax = 255
)

// restoreOptions are the options of RESTORE.
type restoreOptions struct {
	replace, absolute bool
	idle              int64 // seconds; -1: the option is absent
	freq              int64 // -1: the option is absent
}

func restore(c *command.Ctx) {
	o, ok := readRestore(c)
	if !ok {
		return
	}
	k := c.Keys[0]
	if !o.replace && c.WriteKey(0).OK() {
		c.Err(errBusyKey)
		return
	}
	ttl, ok := c.Int(2)
	switch {
	case !ok:
		return
	case ttl < 0:
		c.Err(errTTL)
		return
	case c.Long(rdb.Elements(c.Args[3])):
		return
	case !rdb.CheckPayload(c.Args[3], c.DumpForm.TrustSum, c.Pause()):
		c.Err(errPayload)
		return
	}
	expiry := ttl
	if ttl > 0 && !o.absolute {
		expiry += c.Now
	}
	item := rdb.Item{Freq: int(o.freq), Idle: o.idle}
	access := rdb.Access{Fresh: c.Access, LFU: c.LFU != nil, NowMs: c.Now}
	rec, err := c.Payloads().Build(k, c.Args[3], access.Of(&item), ttl > 0)
	if err != nil {
		c.Host.Server.Log("Internal error in RDB reading of a payload: " + rdb.Reason(err))
		c.Err(errDataFormat)
		return
	}
	if text := incompatible(c, rec); text != "" {
		c.FreeDraft(rec)
		c.Err(text)
		return
	}
	var portable []byte
	dead := ttl > 0 && c.DeletesAtOnce(expiry)
	if dead {
		c.FreeDraft(rec)
	} else if c.Feed != nil { // else no step follows in which a feed could begin
		portable = c.Payloads().Portable(c.Args[3], rec)
	}
	old := c.DB.Find(k)
	was := command.FormerOf(old)
	if old.OK() {
		c.DB.Delete(k, old)
	}
	if dead {
		restoredDead(c, k, old.OK())
		return
	}
	e := c.DB.Add(k, rec)
	if ttl > 0 {
		e = c.DB.SetExpire(k, e, expiry)
	}
	c.DB.ScheduleFields(k, e.Rec)
	if !arrivesWithItsSlot(c, k) {
		c.Notify(command.NotifyNew, "new", k.Bytes)
		c.Notify(command.NotifyGeneric, "restore", k.Bytes)
		c.NotifyReplaced(c.DB.Index(), k.Bytes, was, e.Type())
	}
	c.Dirty++
	if relative := ttl > 0 && !o.absolute; relative || portable != nil {
		feedRestore(c, relative, expiry, portable)
		feedFieldTTLs(c, k, e.Rec)
	}
	c.W.OK()
}

// incompatible returns the error for a value that compatible-with forbids, "" for others. A master and an AOF may restore all values.
func incompatible(c *command.Ctx, rec mem.Handle) string {
	switch {
	case c.Forbids(capability.FieldTTLs) && object.Load(rec).Timed():
		return errTimedFields
	case c.Forbids(capability.StreamState) && object.NewerStream(rec):
		return errNewerStream
	case !c.Forbids(capability.ModuleTypes):
	case object.Load(rec).Encoding() == object.EncSketch:
		return command.ErrNewer("The type "+object.Load(rec).Type().Name(), "Redis", capability.ModuleTypes.InRedisSince(), c.CompatibleWith)
	case object.Load(rec).Type() == object.JSON:
		return command.ErrNewer("JSON", "Redis", capability.ModuleTypes.InRedisSince(), c.CompatibleWith)
	}
	return ""
}

// readRestore reads the options; ok is false after the error reply.
func readRestore(c *command.Ctx) (o restoreOptions, ok bool) {
	o.idle, o.freq = -1, -1
	for i := 4; i < len(c.Args); i++ {
		more := i+1 < len(c.Args)
		switch {
		case c.Is(i, "replace"):
			o.replace = true
		case c.Is(i, "absttl"):
			o.absolute = true
		case c.Is(i, "idletime") && more && o.freq == -1:
			i++
			if o.idle, ok = c.Int(i); !ok {
				return o, false
			}
			if o.idle < 0 {
				c.Err(errIdle)
				return o, false
			}
		case c.Is(i, "freq") && more && o.idle == -1:
			i++
			if o.freq, ok = c.Int(i); !ok {
				return o, false
			}
			if o.freq < 0 || o.freq > freqMax {
				c.Err(errFreq)
				return o, false
			}
		default:
			c.Err(command.ErrSyntax)
			return o, false
		}
	}
	return o, true
}

// restoredDead ends a RESTORE of a key whose expiry time has passed: nothing is stored. deleted tells
// that an old value was deleted for it.
func restoredDead(c *command.Ctx, k keyspace.Key, deleted bool) {
	if deleted {
		c.Effect(command.Removal(c.LazyRemove), k.Bytes)
		c.Notify(command.NotifyGeneric, "del", k.Bytes)
		c.Dirty++
	}
	c.W.OK()
}

var absttlName, hpexpireatName, fieldsName = []byte("ABSTTL"), []byte("HPEXPIREAT"), []byte("FIELDS")

// feedRestore feeds the request: with the absolute time expiry in place of a relative TTL, and with another payload unless that is nil.
//
// COMPAT: restore-effect: Redis and Valkey propagate the payload as it came.
func feedRestore(c *command.Ctx, relative bool, expiry int64, payload []byte) {
	args := append(make([][]byte, 0, len(c.Args)+1), c.Args...)
	if payload != nil {
		args[3] = payload
	}
	if relative {
		args[2] = num.AppendInt(nil, expiry)
		args = append(args, absttlName)
	}
	c.Effect(args...)
}

// fedFieldsMax is the most fields of one HPEXPIREAT in the feed.
const fedFieldsMax = 512

// feedFieldTTLs feeds the TTLs of a hash's fields as commands, because Redis and Valkey have no common payload for them. Neighbors with
// the same expiry time share a command. Cost: O(N) while the key's shard stays locked.
func feedFieldTTLs(c *command.Ctx, k keyspace.Key, rec mem.Handle) {
	if c.Feed == nil || !object.Load(rec).Timed() {
		return
	}
	const head = 5 // HPEXPIREAT key time FIELDS count
	words, text, expiry := append(c.Words[:0], hpexpireatName, k.Bytes, nil, fieldsName, nil), c.Buf[:0], int64(0)
	flush := func() {
		if len(words) > head {
			words[2] = num.AppendInt(c.Scratch[:0], expiry)
			words[4] = num.AppendInt(words[2][len(words[2]):], int64(len(words)-head))
			c.Effect(words...)
		}
		words, text = words[:head], text[:0]
	}
	h := hash.Open(rec)
	var it hash.Iter
	for it.Start(&h); it.Next(); {
		if it.Expiry() == 0 {
			continue
		}
		if it.Expiry() != expiry || len(words) == head+fedFieldsMax {
			flush()
			expiry = it.Expiry()
		}
		from := len(text)
		text = append(text, it.Field()...) // a word stays valid if text grows: it keeps the former array
		words = append(words, text[from:])
	}
	flush()
	c.Words, c.Buf = words, text
}
