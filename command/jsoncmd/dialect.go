package jsoncmd

import (
	"fmt"
	"math"
	"strconv"

	"kvorum/base/capability"
	"kvorum/command"
	"kvorum/data/ds/jsondoc"
	"kvorum/data/ds/jsonpath"
	"kvorum/data/object"
)

// All products replicate JSON commands as they were sent, but they do not agree on what some of them do. A replayed command
// gets the meaning of its origin where that is known. Where it is not, the command is logged and counted.
//
// Data that have come from Valkey keep its dialect, because an AOF, a backup or another replica may go on replaying this
// server's commands as Valkey's. So there a client's command on which the products disagree is fed as its result.
// While a replica is Valkey, that also holds for commands that Valkey lacks, and for paths with more than names and indexes.
//
// COMPAT: json-dialects: Redis and Valkey replay each command with their own meaning.

func (x *call) chooseDialect() {
	x.dialect, x.strict, x.varies, x.unsure = command.DialectOwn, false, false, false
	switch {
	case x.Spec.Flags&command.Write == 0:
	case !x.World.MayFeed(capability.RedisJSON) && !x.Sess.Replays(): // in this order: MayFeed must also note a replayed write
		x.dialect, x.strict = command.DialectValkey, true
	default:
		x.dialect = x.World.Dialect()
	}
}

// reviewDialect ends a write. If Valkey has connected while it ran, nobody has noted whether it suits Valkey, so it is taken not to.
func (x *call) reviewDialect() {
	uncheckedWrite := x.changed && !x.strict && !x.Sess.Replays()
	if uncheckedWrite && !x.World.MayFeed(capability.RedisJSON) && x.DB.Find(x.Keys[0]).OK() {
		x.dialect, x.varies = command.DialectValkey, true
	}
}

// valkeyLacks notes that Valkey would reject the command.
func (x *call) valkeyLacks() { x.varies = x.varies || x.strict }

// replaysValkey reports whether the command has the meaning of valkey-json.
func (x *call) replaysValkey() bool { return x.dialect == command.DialectValkey && x.Sess.Replays() }

// differs notes that Valkey does something else at this point, and reports whether the handler must do that, too.
func (x *call) differs() bool {
	x.varies = true
	return x.replaysValkey()
}

// checkMatches notes whether Valkey may select or change other values. It changes a value only once, and in another order.
func (x *call) checkMatches(matches []jsonpath.Match) {
	x.varies = x.varies || x.finder.Varies || x.strict && !x.path.Static()
	x.unsure = x.unsure || x.finder.Unsure
	if !x.unsure && len(matches) > 1 && x.path.MayOverlap() {
		x.unsure = len(x.outermost(append([]jsonpath.Match(nil), matches...))) < len(matches)
	}
}

// replaysOlderRedis reports whether the command may come from a version of Redis before 8.8.
func (x *call) replaysOlderRedis() bool {
	return x.dialect.IsRedis() && x.dialect != command.DialectRedis88 && x.Sess.Replays()
}

// checkOperator follows the evaluation of a path with a name that Redis 8.10 reads as an operator. Unless the document has such
// a member, the operator was meant.
//
// COMPAT: json-paths: Redis 8.8 selects nothing then.
func (x *call) checkOperator() (ok bool) {
	writes := x.Spec.Flags&command.Write != 0
	switch {
	case writes && x.path.Static(): // such as $.a~, where Redis 8.10 cannot write: it may name a new member
	case writes && x.Sess.Flags&command.Internal != 0:
		x.misread = x.misread || !x.finder.OperatorIsName || x.dialect.IsRedis8()
	case !x.finder.OperatorIsName:
		return x.fail("-ERR the JSONPath operator '" + x.path.Operator() + "' is not supported; put a member's name in brackets and quotes")
	}
	return true
}

// settleDialect ends a command that writes to data from Valkey.
func (x *call) settleDialect() {
	switch {
	case x.stopped:
	case x.Sess.Replays():
		if x.unsure {
			x.reportUncertain()
		}
	case (x.varies || x.unsure) && x.Dirty > 0 && x.EffectCount() == 0 && x.Feed != nil:
		fed := map[string]bool{} // JSON.MSET may name a key many times
		for i, k := range x.Keys {
			if !fed[string(k.Bytes)] {
				fed[string(k.Bytes)] = true
				x.feedDocument(i)
			}
		}
	}
}

// feedDocument feeds the document of key i, and its TTL.
func (x *call) feedDocument(i int) {
	key, entry := x.Keys[i].Bytes, x.DB.Find(x.Keys[i])
	x.out = object.JSONOf(entry.Rec).Value().Append(x.out[:0])
	x.Effect([]byte("JSON.SET"), key, []byte("$"), x.out)
	if expiry := object.Expiry(entry.Rec); expiry >= 0 {
		x.Effect([]byte("PEXPIREAT"), key, strconv.AppendInt(x.Scratch[:0], expiry, 10))
	}
}

func (x *call) reportUncertain() {
	x.unsure, x.misread = false, false
	x.ReportUncertain("json.md#replaying-commands-of-other-servers", func() string {
		return fmt.Sprintf("The JSON document %.100q may differ from the one on the server that executed %s with the path %.100q",
			x.Keys[0].Bytes, x.Spec.Name, x.pathAt(2))
	})
}

// deletesEmptied reports whether JSON.DEL deletes the key of a document that it has emptied. Only Redis 8 does so in a stream:
// kvorum feeds DEL instead.
func (x *call) deletesEmptied() bool {
	if x.Sess.Flags&command.Internal == 0 {
		return true
	}
	if x.dialect == command.DialectOwn || !x.Sess.Replays() {
		x.reportUncertain()
		return false
	}
	return x.dialect.IsRedis8()
}

// replaceDocument is store for JSON.SET and JSON.MSET at the root, after which a key has no TTL in Valkey.
func (x *call) replaceDocument(doc jsondoc.Doc) {
	x.store(doc)
	if x.dialect == command.DialectValkey && object.Expiry(x.entry.Rec) >= 0 && x.differs() {
		x.DB.Persist(x.key, x.entry)
	}
}

// exactMax is the limit below which a double holds all integers.
const exactMax = 1 << 53

// appendDouble appends the result of arithmetic with doubles. Valkey writes one without a fraction as an integer.
func (x *call) appendDouble(f float64) {
	x.unsure = x.unsure || math.Abs(f) >= exactMax
	if f == math.Trunc(f) && math.Abs(f) < exactMax && x.differs() {
		x.out = strconv.AppendInt(x.out, int64(f), 10)
	} else {
		x.out = jsondoc.AppendFloat(x.out, f)
	}
}

// checkAssignments notes whether a path of JSON.MSET is in a key that the command has changed before. Valkey evaluates it only then.
func (x *call) checkAssignments(all []assignment) {
	if x.dialect != command.DialectValkey {
		return
	}
	changed := map[string]bool{}
	for i, a := range all {
		if !a.atRoot { // Valkey changes nothing if any path has no place
			x.valkeyLacks()
		}
		x.unsure = x.unsure || !a.atRoot && changed[string(x.Keys[i].Bytes)]
		changed[string(x.Keys[i].Bytes)] = true
	}
}
