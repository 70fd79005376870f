package aclcmd

import (
	"crypto/rand"
	"encoding/hex"
	"strconv"

	"kvorum/acl"
	"kvorum/command"
)

var dryrunSpec = &command.Spec{
	Name: "dryrun", Since: "7.0.0", Group: "server", Complexity: "O(1).",
	Summary: "Tells whether a user may run a command, which does not run.",
	Arity:   -4, Flags: admin,
	Args: []command.Arg{
		{Name: "username", Type: "string"},
		{Name: "command", Type: "string"},
		{Name: "arg", Type: "string", Optional: true, Multiple: true},
	},
	Handler: dryrun,
}

var genpassSpec = &command.Spec{
	Name: "genpass", Since: "6.0.0", Group: "server", Complexity: "O(1)",
	Summary: "Generates a strong random password.",
	Arity:   -2, Flags: common,
	Args:    []command.Arg{{Name: "bits", Type: "integer", Optional: true}},
	Handler: genpass,
}

var logSpec = &command.Spec{
	Name: "log", Since: "6.0.0", Group: "server", Complexity: "O(N) with N being the number of entries shown.",
	Summary: "Shows or resets the log of recently denied authentications and commands.",
	Arity:   -2, Flags: admin,
	History: []command.Change{
		{Since: "7.2.0", Text: "Added entry ID, timestamp created, and timestamp last updated."},
	},
	Args: []command.Arg{
		{Name: "operation", Type: "oneof", Optional: true, Args: []command.Arg{
			{Name: "count", Type: "integer"},
			{Name: "reset", Type: "pure-token", Token: "RESET"},
		}},
	},
	Handler: showLog,
}

func dryrun(c *command.Ctx) {
	name, request := string(c.Args[2]), c.Args[3:]
	u, spec := c.Users.Find(name), c.Host.Server.Table().Find(request)
	switch {
	case u == nil:
		c.Err("-ERR User '" + command.Text(c.Args[2]) + "' not found")
		return
	case spec == nil:
		c.Err("-ERR Command '" + command.Text(request[0]) + "' not found")
		return
	case !spec.ArityOK(len(request)):
		c.Err(spec.ErrArity())
		return
	}
	why, at := u.Rules().Check(c.Permissions.Request(spec, request, c.DB.Index(), c.KS.DBCount()))
	if why == acl.Allowed {
		c.W.OK()
		return
	}
	c.W.BulkString(why.Explain(name, spec.FullName(), string(request[at])))
}

// Limits of ACL GENPASS, in bits.
const (
	passwordBits    = 256
	passwordBitsMax = 4096
)

func genpass(c *command.Ctx) {
	bits, ok := int64(passwordBits), true
	switch len(c.Args) {
	case 2:
	case 3:
		if bits, ok = c.Int(2); !ok {
			return
		}
	default:
		command.UnknownForm(c)
		return
	}
	if bits <= 0 || bits > passwordBitsMax {
		c.Err("-ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to " + strconv.Itoa(passwordBitsMax))
		return
	}
	const bitsPerDigit = 4
	digits := (bits + bitsPerDigit - 1) / bitsPerDigit
	random := make([]byte, (digits+1)/2)
	_, _ = rand.Read(random) // rand.Read never fails
	c.W.BulkString(hex.EncodeToString(random)[:digits])
}

func showLog(c *command.Ctx) {
	count, ok := int64(10), true
	switch {
	case len(c.Args) > 3:
		command.UnknownForm(c)
		return
	case len(c.Args) == 3 && c.Is(2, "reset"):
		c.Users.Log.Reset()
		c.W.OK()
		return
	case len(c.Args) == 3:
		if count, ok = c.Int(2); !ok {
			return
		}
	}
	entries, w := c.Users.Log.Entries(count), c.W
	w.Array(len(entries))
	for i := range entries {
		e := &entries[i]
		w.Map(10)
		w.BulkString("count")
		w.Int(int64(e.Count))
		bulks(w, []string{"reason", e.Reason.String(), "context", e.Context, "object", e.Object, "username", e.User, "age-seconds"})
		const msPerSecond = 1000
		w.Double(float64(c.Now-e.UpdatedMs) / msPerSecond)
		bulks(w, []string{"client-info", e.Client, "entry-id"})
		w.Int(e.ID)
		w.BulkString("timestamp-created")
		w.Int(e.CreatedMs)
		w.BulkString("timestamp-last-updated")
		w.Int(e.UpdatedMs)
	}
}
