package conncmd

import (
	"kvorum/base/ascii"
	"kvorum/command"
	"kvorum/resp"
	"kvorum/tracking"
)

var clientCachingSpec = &command.Spec{
	Name: "caching", Since: "6.0.0", Group: "connection", Complexity: "O(1)",
	Summary: "Says whether the keys of the next command are tracked.",
	Arity:   3, Flags: command.NoScript | command.Loading | command.Stale, Categories: command.CatConnection,
	Args: []command.Arg{
		{Name: "mode", Type: "oneof", Args: []command.Arg{
			{Name: "yes", Type: "pure-token", Token: "YES"},
			{Name: "no", Type: "pure-token", Token: "NO"},
		}},
	},
	Handler: clientCaching,
}

var clientGetredirSpec = &command.Spec{
	Name: "getredir", Since: "6.0.0", Group: "connection", Complexity: "O(1)",
	Summary: "Reports which client receives the connection's invalidation messages.",
	Arity:   2, Flags: command.NoScript | command.Loading | command.Stale, Categories: command.CatConnection,
	Handler: clientGetredir,
}

var clientTrackinginfoSpec = &command.Spec{
	Name: "trackinginfo", Since: "6.2.0", Group: "connection", Complexity: "O(1)",
	Summary: "Describes how the connection's keys are tracked.",
	Arity:   2, Flags: command.NoScript | command.Loading | command.Stale, Categories: command.CatConnection,
	Handler: clientTrackinginfo,
}

const (
	errNotTracking = "-ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled"
	errNotOptIn    = "-ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode."
	errNotOptOut   = "-ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode."
)

func clientCaching(c *command.Ctx) {
	if problem := RefuseCaching(trackMode(c.Sess), c.Args[2]); problem != "" {
		c.Err(problem)
		return
	}
	c.Sess.Flags |= command.Caching
	c.W.OK()
}

// RefuseCaching returns the error if a client with a mode (nil: none) cannot send CLIENT CACHING with an argument, else "".
func RefuseCaching(mode *tracking.Mode, arg []byte) string {
	switch yes, no := ascii.EqualFold(arg, "yes"), ascii.EqualFold(arg, "no"); {
	case mode == nil:
		return errNotTracking
	case yes && !mode.OptIn:
		return errNotOptIn
	case no && !mode.OptOut:
		return errNotOptOut
	case !yes && !no:
		return command.ErrSyntax
	}
	return ""
}

func clientGetredir(c *command.Ctx) { c.W.Int(redirect(c.Sess)) }

func clientTrackinginfo(c *command.Ctx) {
	mode := trackMode(c.Sess)
	WriteTrackingInfo(c.W, mode, c.Sess.Flags&command.Caching != 0, mode != nil && c.Sess.Track.Broken())
}

// WriteTrackingInfo writes the reply to CLIENT TRACKINGINFO for a client with a mode (nil: none). caching says that CLIENT CACHING was
// its last command, broken that the client which gets its messages is gone.
func WriteTrackingInfo(w *resp.Writer, mode *tracking.Mode, caching, broken bool) {
	flags, prefixes, target := []string{"off"}, []string(nil), int64(-1)
	if mode != nil {
		flags[0], prefixes, target = "on", mode.AllPrefixes(), int64(mode.Redirect)
		for _, f := range []struct {
			on   bool
			name string
		}{
			{mode.Bcast, "bcast"},
			{mode.OptIn, "optin"}, {mode.OptIn && caching, "caching-yes"},
			{mode.OptOut, "optout"}, {mode.OptOut && caching, "caching-no"},
			{mode.NoLoop, "noloop"},
			{broken, "broken_redirect"},
		} {
			if f.on {
				flags = append(flags, f.name)
			}
		}
	}
	w.Map(3)
	w.BulkString("flags")
	w.Set(len(flags))
	for _, name := range flags {
		w.BulkString(name)
	}
	w.BulkString("redirect")
	w.Int(target)
	w.BulkString("prefixes")
	w.Array(len(prefixes))
	for _, p := range prefixes {
		w.BulkString(p)
	}
}
