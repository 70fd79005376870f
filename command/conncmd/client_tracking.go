package conncmd

import (
	"slices"
	"strings"

	"kvorum/base/ascii"
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/tracking"
)

var clientTrackingSpec = &command.Spec{
	Name: "tracking", Since: "6.0.0", Group: "connection", Complexity: "O(1). Some options may introduce additional complexity.",
	Summary: "Turns invalidation messages for client-side caching on or off.",
	Arity:   -3, Flags: command.NoScript | command.Loading | command.Stale, Categories: command.CatConnection,
	Args: []command.Arg{
		{Name: "status", Type: "oneof", Args: []command.Arg{
			{Name: "on", Type: "pure-token", Token: "ON"},
			{Name: "off", Type: "pure-token", Token: "OFF"},
		}},
		{Name: "client-id", Type: "integer", Token: "REDIRECT", Optional: true},
		{Name: "prefix", Type: "string", Token: "PREFIX", Optional: true, Multiple: true, MultiTok: true},
		{Name: "bcast", Type: "pure-token", Token: "BCAST", Optional: true},
		{Name: "optin", Type: "pure-token", Token: "OPTIN", Optional: true},
		{Name: "optout", Type: "pure-token", Token: "OPTOUT", Optional: true},
		{Name: "noloop", Type: "pure-token", Token: "NOLOOP", Optional: true},
	},
	// Exclusive, so that whoever changes a key afterwards knows of the tracking.
	Mode:    command.Exclusive,
	Handler: clientTracking,
}

const (
	errTwoRedirects = "-ERR A client can only redirect to a single other client"
	errNoRedirect   = "-ERR The client ID you want redirect to does not exist"
	errPrefixMode   = "-ERR PREFIX option requires BCAST mode to be enabled"
	errSwitchBcast  = "-ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a different mode."
	errBcastOpt     = "-ERR OPTIN and OPTOUT are not compatible with BCAST"
	errOptBoth      = "-ERR You can't specify both OPTIN mode and OPTOUT mode"
	errSwitchOpt    = "-ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a different mode."
	errOverlapEnd   = "'. Prefixes for a single client must not overlap."
)

func clientTracking(c *command.Ctx) {
	mode, problem := ParseTracking(c.Args, c.Tracking.Has)
	if problem != "" {
		c.Err(problem)
		return
	}
	switch {
	case c.Is(2, "on"):
		if text := RefuseMode(c.Sess.Track.Mode(), &mode); text != "" {
			c.Err(text)
			return
		}
		c.Tracking.TurnOn(c.Sess.Track, mode)
		c.Sess.Flags |= command.Tracking
	case c.Is(2, "off"):
		untrack(c)
	default:
		c.Err(command.ErrSyntax)
		return
	}
	c.W.OK()
}

// untrack ends the tracking of the session.
func untrack(c *command.Ctx) {
	if c.Sess.Flags&command.Tracking != 0 {
		c.Sess.Flags &^= command.Tracking | command.Caching
		c.Tracking.TurnOff(c.Sess.Track)
	}
}

// ParseTracking reads the options of a request of CLIENT TRACKING, or returns the error. exists reports whether a client has a number.
func ParseTracking(args [][]byte, exists func(id uint64) bool) (m tracking.Mode, problem string) {
	for i := 3; i < len(args); i++ {
		switch option, more := args[i], i+1 < len(args); {
		case ascii.EqualFold(option, "redirect") && more:
			i++
			if m.Redirect != 0 {
				return m, errTwoRedirects
			}
			id, ok := num.ParseInt64(args[i])
			if !ok {
				return m, command.ErrNotInt
			}
			m.Redirect = uint64(id)
			if !exists(m.Redirect) {
				return m, errNoRedirect
			}
		case ascii.EqualFold(option, "bcast"):
			m.Bcast = true
		case ascii.EqualFold(option, "optin"):
			m.OptIn = true
		case ascii.EqualFold(option, "optout"):
			m.OptOut = true
		case ascii.EqualFold(option, "noloop"):
			m.NoLoop = true
		case ascii.EqualFold(option, "prefix") && more:
			i++
			m.Prefixes = append(m.Prefixes, string(args[i]))
		default:
			return m, command.ErrSyntax
		}
	}
	return m, ""
}

// RefuseMode returns the error if a client with the mode old (nil: none) cannot get the mode m,
// else "".
func RefuseMode(old, m *tracking.Mode) string {
	switch {
	case !m.Bcast && len(m.Prefixes) > 0:
		return errPrefixMode
	case old != nil && old.Bcast != m.Bcast:
		return errSwitchBcast
	case m.Bcast && (m.OptIn || m.OptOut):
		return errBcastOpt
	case m.OptIn && m.OptOut:
		return errOptBoth
	case old != nil && (m.OptIn && old.OptOut || m.OptOut && old.OptIn):
		return errSwitchOpt
	}
	return refusePrefixes(old, m.Prefixes)
}

// refusePrefixes returns the error if one of the client's prefixes begins with another one of them,
// else "".
//
// COMPAT: tracking-prefixes: a refused mode does not come into force.
func refusePrefixes(old *tracking.Mode, prefixes []string) string {
	clashing := overlapping(prefixes)
	for i, p := range prefixes {
		if have, found := overlappingOld(old, p); found {
			return "-ERR Prefix '" + command.Text([]byte(p)) + "' overlaps with an existing prefix '" + command.Text([]byte(have)) + errOverlapEnd
		}
		if !clashing[p] {
			continue
		}
		for _, other := range prefixes[i+1:] {
			if overlap(p, other) {
				return "-ERR Prefix '" + command.Text([]byte(p)) + "' overlaps with another provided prefix '" + command.Text([]byte(other)) + errOverlapEnd
			}
		}
	}
	return ""
}

// overlapping returns those of the prefixes that overlap with another one. In ascending order, all strings that begin with
// a prefix follow it directly.
func overlapping(prefixes []string) map[string]bool {
	clashing := make(map[string]bool)
	root := ""
	for i, p := range slices.Sorted(slices.Values(prefixes)) {
		if i > 0 && strings.HasPrefix(p, root) {
			clashing[root], clashing[p] = true, true
		} else {
			root = p
		}
	}
	return clashing
}

// overlappingOld returns the first of a client's prefixes that overlaps with p. Only the empty one can overlap with
// others of them, so in an ascending list it is the empty one or a neighbour of p.
func overlappingOld(old *tracking.Mode, p string) (have string, found bool) {
	if old == nil {
		return "", false
	}
	for _, list := range old.PrefixLists() {
		at, _ := slices.BinarySearch(list, p)
		for _, i := range [...]int{0, at - 1, at} {
			if i >= 0 && i < len(list) && overlap(p, list[i]) && (!found || list[i] < have) {
				have, found = list[i], true
			}
		}
	}
	return have, found
}

func overlap(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }

// trackMode returns the mode in which a session tracks keys, nil if it does not.
func trackMode(s *command.Session) *tracking.Mode {
	if s.Track == nil {
		return nil
	}
	return s.Track.Mode()
}

// redirect returns the id of the client that gets a session's tracking messages: 0 for the session
// itself, -1 if it does not track keys.
func redirect(s *command.Session) int64 {
	if mode := trackMode(s); mode != nil {
		return int64(mode.Redirect)
	}
	return -1
}
