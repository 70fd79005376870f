package command

import (
	"kvorum/acl"
	"kvorum/base/num"
)

// ChannelUse says which arguments of a command name channels that the client wants to hear or to use.
type ChannelUse uint8

// The values of ChannelUse.
const (
	NoChannels      ChannelUse = iota
	OneChannel                 // argument 1: PUBLISH
	AllChannels                // all arguments: SUBSCRIBE
	ChannelPatterns            // all arguments, which are patterns: PSUBSCRIBE
)

// ForRules returns the commands as the rules of users know them: under their own names, also those that
// were renamed.
func (t *Table) ForRules() *acl.Commands {
	categories := make([]string, catCount)
	for i, name := range catNames {
		categories[i] = name[1:]
	}
	var all []acl.Command
	for _, s := range t.specs {
		if s.Parent == nil && !s.FromServers {
			all = append(all, s.forRules())
		}
	}
	return acl.NewCommands(categories, all, IsAbsent)
}

func (s *Spec) forRules() acl.Command {
	c := acl.Command{Name: s.Name, ID: s.ID, Categories: uint32(s.AllCategories())}
	for _, sub := range s.Subs {
		c.Subs = append(c.Subs, sub.forRules())
	}
	return c
}

// Permissions describes requests for the rules of users. One goroutine may use it at a time.
type Permissions struct {
	refs    []KeyRef
	request acl.Request
}

// Request returns what rules look at in a request that runs in database db, one of dbCount. The result is valid until the
// next call, and as long as args are. If the keys cannot be found, the result has none: the command then
// replies an error.
func (r *Permissions) Request(spec *Spec, args [][]byte, db, dbCount int) *acl.Request {
	q := &r.request
	q.Command, q.Free, q.Args = spec.ID, spec.Flags&NoAuth != 0, args
	q.Keys, q.Channels, q.Databases, q.AllDatabases = q.Keys[:0], q.Channels[:0], q.Databases[:0], 0
	if !spec.ArityOK(len(args)) {
		return q
	}
	r.findDatabases(spec, args, db, dbCount)
	if refs, ok := spec.AppendKeys(args, r.refs[:0]); ok {
		r.refs = refs
		if spec.VaryFlags != nil {
			spec.VaryFlags(args, refs)
		}
		for _, ref := range refs {
			q.Keys = append(q.Keys, acl.Key{Index: ref.Arg, Access: accessOf(ref.Flags)})
		}
	}
	last := len(args) - 1
	switch spec.Channels {
	case NoChannels:
		return q
	case OneChannel:
		last = 1
	}
	for i := 1; i <= last; i++ {
		q.Channels = append(q.Channels, acl.Channel{Index: i, Literal: spec.Channels == ChannelPatterns})
	}
	return q
}

// findDatabases adds the databases that a request uses. A number that names no database is left to the command, which fails.
//
// COMPAT: acl-databases: Valkey does not check the source of MOVE and COPY, nor every form of the option DB.
func (r *Permissions) findDatabases(spec *Spec, args [][]byte, db, dbCount int) {
	q := &r.request
	if spec.AllDBs {
		q.AllDatabases = dbCount
		return
	}
	if spec.usesDB {
		q.Databases = append(q.Databases, acl.Database{Number: db})
	}
	if spec.DBArgs == nil {
		return
	}
	for i := spec.DBArgs(args, 0); i != 0; i = spec.DBArgs(args, i) {
		if n, ok := num.ParseInt64(args[i]); ok && n >= 0 && n < int64(dbCount) {
			q.Databases = append(q.Databases, acl.Database{Index: i, Number: int(n)})
		}
	}
}

// usesSelectedDB reports whether a user needs the selected database for a command.
func (s *Spec) usesSelectedDB() bool {
	if len(s.Keys) > 0 && !s.NamesChannels() {
		return true
	}
	return s.DBArgs == nil && s.AllCategories()&(CatKeyspace|CatRead|CatWrite) != 0
}

// accessOf returns the permissions that a command needs for a key.
func accessOf(flags KeyFlags) (access acl.Access) {
	if flags&Access != 0 {
		access |= acl.Read
	}
	if flags&(Insert|Delete|Update) != 0 {
		access |= acl.Write
	}
	return access
}

// MayReadAll reports whether the client may read every key with the running command: what the command
// finds in the data names keys.
func MayReadAll(c *Ctx) bool {
	limits := c.Sess.User.Limits()
	return limits == nil || limits.ReadsAll(c.Permissions.Request(c.Spec, c.Args, c.DB.Index(), c.KS.DBCount()))
}
