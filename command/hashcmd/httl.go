package hashcmd

import (
	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/data/object/hash"
)

// httlRow makes the row of a command that replies the TTL of fields.
func httlRow(name, summary string, handler command.Handler) *command.Spec {
	return &command.Spec{
		Name: name, Since: "7.4.0", Group: "hash",
		Complexity: fieldsComplexity,
		Summary:    summary,
		Arity:      -5, Flags: command.ReadOnly | command.Fast, Categories: command.CatHash,
		Keys:    []command.KeySpec{{Flags: command.RO | command.Access, Index: 1, Step: 1}},
		Args:    []command.Arg{argKey, argFields},
		Handler: handler,
	}
}

var (
	httlSpec         = httlRow("httl", "Reports the remaining TTL of hash fields in seconds.", httl)
	hpttlSpec        = httlRow("hpttl", "Reports the remaining TTL of hash fields in milliseconds.", hpttl)
	hexpiretimeSpec  = httlRow("hexpiretime", "Tells when fields of a hash expire, as Unix times in seconds.", hexpiretime)
	hpexpiretimeSpec = httlRow("hpexpiretime", "Tells when fields of a hash expire, as Unix times in milliseconds.", hpexpiretime)
)

func httl(c *command.Ctx)         { replyExpiries(c, c.Now, clock.MsPerSec) }
func hpttl(c *command.Ctx)        { replyExpiries(c, c.Now, 1) }
func hexpiretime(c *command.Ctx)  { replyExpiries(c, 0, clock.MsPerSec) }
func hpexpiretime(c *command.Ctx) { replyExpiries(c, 0, 1) }

// errFieldCount is the error of commands that have no other option than FIELDS.
const errFieldCount = "-ERR Number of fields must be a positive integer"

// replyExpiries is the body of HTTL and its variants. It replies expiry times in units of unit milliseconds,
// rounded up, counted from base, a Unix time in milliseconds.
func replyExpiries(c *command.Ctx, base, unit int64) {
	e := c.Read(0)
	var h hash.Hash
	fields, ok := openFields(c, &e, &h)
	if !ok {
		return
	}
	if !e.OK() {
		replyEach(c, fields, fieldAbsent)
		return
	}
	for _, f := range fields {
		expiry, ok := h.Expiry(f)
		switch {
		case !ok:
			c.W.Int(fieldAbsent)
		case expiry == 0:
			c.W.Int(fieldNoTTL)
		default:
			c.W.Int((max(expiry-base, 0) + unit - 1) / unit)
		}
	}
}
