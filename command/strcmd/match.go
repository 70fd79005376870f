package strcmd

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"

	"github.com/zeebo/xxh3"

	"kvorum/base/ascii"
	"kvorum/command"
	"kvorum/data/keyspace"
)

// match is a condition of SET and DELEX on the string that a key holds.
type match uint8

const (
	noMatch match = iota
	matchEqual
	matchOther // the strings differ, or the key is absent
	matchDigest
	matchOtherDigest
)

var matchWords = [...]string{matchEqual: "ifeq", matchOther: "ifne", matchDigest: "ifdeq", matchOtherDigest: "ifdne"}

// matchNamed returns the condition that an option names, noMatch if it names none.
func matchNamed(option []byte) match {
	for m := matchEqual; int(m) < len(matchWords); m++ {
		if ascii.EqualFold(option, matchWords[m]) {
			return m
		}
	}
	return noMatch
}

// matchArgs describes the options; since is the version that a command has them from, "" if it always
// had them.
func matchArgs(since string) []command.Arg {
	return []command.Arg{
		{Name: "ifeq-value", Type: "string", Token: "IFEQ", Since: since},
		{Name: "ifne-value", Type: "string", Token: "IFNE", Since: since},
		{Name: "ifdeq-digest", Type: "integer", Token: "IFDEQ", Since: since},
		{Name: "ifdne-digest", Type: "integer", Token: "IFDNE", Since: since},
	}
}

// met reports whether the condition holds for the entry of a key, a string or none. want is the
// string or the digest to compare with; ok is false after the error reply if it is no digest.
func (m match) met(c *command.Ctx, e keyspace.Entry, want []byte) (met, ok bool) {
	if !e.OK() {
		return m == matchOther || m == matchOtherDigest, true
	}
	have := c.StringOf(e)
	switch m {
	case matchEqual:
		return bytes.Equal(have, want), true
	case matchOther:
		return !bytes.Equal(have, want), true
	}
	if len(want) != digestSize {
		c.Err("-ERR must be exactly 16 hexadecimal characters")
		return false, false
	}
	same := ascii.EqualFold(appendDigest(c.Buf[:0], have), want)
	return same == (m == matchDigest), true
}

// digestSize is the number of characters of a digest.
const digestSize = 16

// appendDigest appends the digest of a string, 16 hexadecimal digits.
func appendDigest(dst, s []byte) []byte {
	var sum [digestSize / 2]byte
	binary.BigEndian.PutUint64(sum[:], xxh3.Hash(s))
	return hex.AppendEncode(dst, sum[:])
}

var digestSpec = &command.Spec{
	Name: "digest", Since: "8.4.0", Group: "string",
	Complexity: "O(N) where N is the length of the string value.",
	Summary:    "Returns a hash of the string stored under a key, for conditions of SET and DELEX.",
	Arity:      2, Flags: command.ReadOnly | command.Fast, Categories: command.CatString,
	Keys:    keyRead,
	Args:    []command.Arg{argKey},
	Handler: digest,
}

func digest(c *command.Ctx) {
	e := c.Read(0)
	switch {
	case !isString(c, e):
	case !e.OK():
		c.W.Null()
	default:
		c.Buf = appendDigest(c.Buf[:0], c.StringOf(e))
		c.W.Bulk(c.Buf)
	}
}
