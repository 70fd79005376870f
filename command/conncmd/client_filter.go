package conncmd

import (
	"slices"
	"strings"

	"kvorum/base/ascii"
	"kvorum/base/clock"
	"kvorum/base/num"
	"kvorum/command"
)

// listFilterArgs describes the options of CLIENT LIST.
var listFilterArgs = append([]command.Arg{
	{Name: "client-type", Type: "oneof", Token: "TYPE", Since: "5.0.0", Optional: true, Args: words("normal", "master", "replica", "pubsub")},
	{Name: "client-id", Type: "integer", Token: "ID", Since: "6.2.0", Optional: true, Multiple: true},
	{Name: "username", Type: "string", Token: "USER", Since: "8.1.0", Optional: true},
	{Name: "addr", Type: "string", Display: "ip:port", Token: "ADDR", Since: "8.1.0", Optional: true},
	{Name: "laddr", Type: "string", Display: "ip:port", Token: "LADDR", Since: "8.1.0", Optional: true},
	{Name: "skipme", Type: "oneof", Token: "SKIPME", Since: "8.1.0", Optional: true, Args: words("yes", "no")},
	{Name: "maxage", Type: "integer", Token: "MAXAGE", Since: "8.1.0", Optional: true},
}, newerFilters("normal", "master", "replica", "pubsub")...)

// newerFilters describes the options that CLIENT LIST and CLIENT KILL have from Valkey 9 on: more texts and
// numbers to compare, and the NOT- forms of all.
func newerFilters(types ...string) []command.Arg {
	more := []command.Arg{
		{Name: "name", Type: "string", Token: "NAME"},
		{Name: "idle", Type: "integer", Token: "IDLE"},
		{Name: "flags", Type: "string", Token: "FLAGS"},
		{Name: "lib-name", Type: "string", Token: "LIB-NAME"},
		{Name: "lib-ver", Type: "string", Token: "LIB-VER"},
		{Name: "db", Type: "integer", Token: "DB"},
		{Name: "capa", Type: "string", Token: "CAPA"},
		{Name: "ip", Type: "string", Token: "IP"},

		{Name: "not-client-type", Type: "oneof", Token: "NOT-TYPE", Args: words(types...)},
		{Name: "not-client-id", Type: "integer", Token: "NOT-ID", Multiple: true},
		{Name: "not-username", Type: "string", Token: "NOT-USER"},
		{Name: "not-addr", Type: "string", Display: "ip:port", Token: "NOT-ADDR"},
		{Name: "not-laddr", Type: "string", Display: "ip:port", Token: "NOT-LADDR"},
		{Name: "not-name", Type: "string", Token: "NOT-NAME"},
		{Name: "not-flags", Type: "string", Token: "NOT-FLAGS"},
		{Name: "not-lib-name", Type: "string", Token: "NOT-LIB-NAME"},
		{Name: "not-lib-ver", Type: "string", Token: "NOT-LIB-VER"},
		{Name: "not-db", Type: "integer", Token: "NOT-DB"},
		{Name: "not-capa", Type: "string", Token: "NOT-CAPA"},
		{Name: "not-ip", Type: "string", Token: "NOT-IP"},
	}
	for i := range more {
		more[i].Since, more[i].Optional = "9.0.0", true
	}
	return more
}

// words describes a choice among words.
func words(names ...string) (args []command.Arg) {
	for _, name := range names {
		args = append(args, command.Arg{Name: name, Type: "pure-token", Token: strings.ToUpper(name)})
	}
	return args
}

// The last lines of the history of both commands.
var (
	primaryHistory     = command.Change{Since: "8.0.0", Text: "Replaced `master` `TYPE` with `primary`. `master` still supported for backward compatibility."}
	newerFilterHistory = command.Change{Since: "9.0.0", Text: "Added filters NAME, IDLE, FLAGS, LIB-NAME, LIB-VER, DB, CAPA, and IP. And negative filters NOT-ID, NOT-TYPE, NOT-ADDR, NOT-LADDR, NOT-USER, NOT-FLAGS, NOT-NAME, NOT-LIB-NAME, NOT-LIB-VER, NOT-DB, NOT-CAPA, NOT-IP."}
)

// clientFilter says which connections CLIENT LIST shows or CLIENT KILL closes: those that pass all tests.
type clientFilter struct {
	tests  []clientTest
	ids    []uint64 // what ID of CLIENT LIST lists; nil without this option
	notIDs []uint64 // what NOT-ID lists
	lists  bool     // the command is CLIENT LIST
	skipMe bool
}

// clientTest is what one option demands of a connection.
type clientTest struct {
	option string // name in lower case
	refuse bool   // the option is a NOT- form: connections that match fail
	match  func(s *command.Session) bool
}

// passes reports whether a connection passes all tests. me is the client that sent the command.
func (f *clientFilter) passes(s, me *command.Session) bool {
	if f.skipMe && s == me {
		return false
	}
	for i := range f.tests {
		if f.tests[i].match(s) == f.tests[i].refuse {
			return false
		}
	}
	return true
}

// set adds a test; it replaces the one that the same option gave before, except that CLIENT LIST takes
// one TYPE only, as in Redis. ok is false after the error reply.
func (f *clientFilter) set(c *command.Ctx, t clientTest) (ok bool) {
	same := slices.IndexFunc(f.tests, func(old clientTest) bool { return old.option == t.option })
	switch {
	case same < 0:
		f.tests = append(f.tests, t)
	case f.lists && t.option == "type":
		c.Err(command.ErrSyntax)
		return false
	default:
		f.tests[same] = t
	}
	return true
}

// parseAll reads the arguments from 2 on; ok is false after the error reply.
func (f *clientFilter) parseAll(c *command.Ctx) (ok bool) {
	for i := 2; i < len(c.Args); {
		if c.Is(i, "id") || c.Is(i, "not-id") {
			i, ok = f.parseIDs(c, i)
		} else {
			ok = f.parse(c, i)
			i += 2
		}
		if !ok {
			return false
		}
	}
	return true
}

// parseIDs reads the list behind ID or NOT-ID at argument i. next is the argument behind the list. The lists of a
// repeated option add up, except for ID of CLIENT KILL, where the last one counts, as in Redis.
func (f *clientFilter) parseIDs(c *command.Ctx, i int) (next int, ok bool) {
	t := clientTest{option: "id", refuse: c.Is(i, "not-id")}
	errBad := "-ERR client-id should be greater than 0"
	if f.lists {
		errBad = "-ERR Invalid client ID"
	}
	ids := []uint64{}
	for next = i + 1; next < len(c.Args); next++ {
		id, ok := num.ParseInt64(c.Args[next])
		switch {
		case !ok && len(ids) > 0 && (!f.lists || isFilter(c.Args[next])):
		case !ok || id < 1 && !f.lists:
			c.Err(errBad)
			return next, false
		default:
			ids = append(ids, uint64(id))
			continue
		}
		break
	}
	if len(ids) == 0 {
		c.Err(command.ErrSyntax)
		return next, false
	}
	switch {
	case t.refuse:
		t.option, ids = "not-id", append(f.notIDs, ids...)
		f.notIDs = ids
	case f.lists:
		ids = append(f.ids, ids...)
		f.ids = ids
	}
	t.match = func(s *command.Session) bool { return slices.Contains(ids, s.ID) }
	return next, f.set(c, t)
}

// isFilter reports whether a word is the name of an option.
func isFilter(word []byte) bool {
	return slices.ContainsFunc(listFilterArgs, func(a command.Arg) bool { return ascii.EqualFold(a.Token, word) })
}

// parse reads the option at argument i and its value; ok is false after the error reply.
func (f *clientFilter) parse(c *command.Ctx, i int) (ok bool) {
	if i+1 == len(c.Args) {
		c.Err(command.ErrSyntax)
		return false
	}
	t := clientTest{option: ascii.Lower(string(c.Args[i]))}
	name, refuse := strings.CutPrefix(t.option, "not-")
	t.refuse = refuse
	switch name {
	case "skipme", "maxage", "idle":
		if refuse {
			c.Err(command.ErrSyntax)
			return false
		}
		ok = f.parsePlain(c, i, name, &t)
	case "type", "user", "flags", "db", "capa":
		ok = parseKnown(c, i, name, &t)
	default:
		ok = parseText(c, string(c.Args[i+1]), name, &t)
	}
	if !ok || t.match == nil {
		return ok
	}
	return f.set(c, t)
}

// parsePlain reads options that have no NOT- form.
func (f *clientFilter) parsePlain(c *command.Ctx, i int, name string, t *clientTest) (ok bool) {
	if name == "skipme" {
		yes, ok := c.Either(i+1, "no", "yes")
		f.skipMe = yes
		return ok
	}
	seconds, ok := num.ParseInt64(c.Args[i+1])
	if !ok {
		c.Err("-ERR " + name + " is not an integer or out of range")
		return false
	}
	if seconds <= 0 {
		c.Err("-ERR " + name + " should be greater than 0")
		return false
	}
	now := c.Now
	if name == "maxage" {
		t.match = func(s *command.Session) bool { return (now-s.Created)/clock.MsPerSec >= seconds }
	} else {
		t.match = func(s *command.Session) bool { return (now-s.LastSeen)/clock.MsPerSec >= seconds }
	}
	return true
}

// filterFlags are the letters that FLAGS accepts: those of CLIENT LIST, and some that only other servers
// have.
const filterFlags = "OSMPxbtRBdcuAUreTIiEN"

// parseKnown reads options whose values name something that must exist.
func parseKnown(c *command.Ctx, i int, name string, t *clientTest) (ok bool) {
	value := c.Args[i+1]
	switch name {
	case "type":
		typ, ok := parseType(c, i+1)
		t.match = typ.has
		return ok
	case "user":
		user := c.Users.Find(string(value))
		if user == nil {
			c.Err("-ERR No such user '" + command.Text(value) + "'")
			return false
		}
		t.match = func(s *command.Session) bool { return s.User == user }
	case "flags":
		letters := string(value)
		if strings.Trim(letters, filterFlags) != "" {
			c.Err("-ERR Unknown flags found in the " + filterForm(t) + " filter: " + command.Text(value))
			return false
		}
		t.match = func(s *command.Session) bool {
			have := flagLetters(s)
			return strings.Trim(letters, have) == ""
		}
	case "capa":
		if strings.Trim(string(value), "r") != "" {
			c.Err("-ERR Unknown capa found in the " + filterForm(t) + " filter: " + command.Text(value))
			return false
		}
		t.match = func(s *command.Session) bool { return len(value) == 0 || s.Flags&command.TakesRedirect != 0 }
	case "db":
		db, ok := num.ParseInt64(value)
		if !ok || db < 0 || db >= int64(c.KS.DBCount()) {
			c.Err(command.ErrBadDB)
			return false
		}
		t.match = func(s *command.Session) bool { return int64(s.DB.Index()) == db }
	}
	return true
}

// filterForm returns how errors call an option.
func filterForm(t *clientTest) string {
	if t.refuse {
		return strings.ToUpper(t.option)
	}
	return "provided"
}

// parseText reads options whose values are compared with texts.
func parseText(c *command.Ctx, value, name string, t *clientTest) (ok bool) {
	switch name {
	case "addr":
		t.match = func(s *command.Session) bool { return s.Peer != nil && s.Peer.RemoteAddr() == value }
	case "laddr":
		t.match = func(s *command.Session) bool { return s.Peer != nil && s.Peer.LocalAddr() == value }
	case "ip":
		t.match = func(s *command.Session) bool {
			return s.Peer != nil && !s.Peer.Unix() && ipOf(s.Peer.RemoteAddr()) == value
		}
	case "name":
		t.match = func(s *command.Session) bool { return s.Name != "" && s.Name == value }
	case "lib-name":
		t.match = func(s *command.Session) bool { return s.LibName != "" && s.LibName == value }
	case "lib-ver":
		t.match = func(s *command.Session) bool { return s.LibVer != "" && s.LibVer == value }
	default:
		c.Err(command.ErrSyntax)
		return false
	}
	return true
}

// ipOf returns the host of an address "1.2.3.4:5" or "[::1]:5".
func ipOf(addr string) string {
	host := addr[:max(strings.LastIndexByte(addr, ':'), 0)]
	return strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
}
