package command

import (
	"kvorum/acl"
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

// Rights describes requests for the rules of users. One goroutine may use it at a time.
type Rights struct {
	refs    []KeyRef
	request acl.Request
}

// Request returns what rules look at in a request. The result is valid until the
// next call, and as long as args are. If the keys cannot be found, the result has none: the command then
// replies an error.
func (r *Rights) Request(spec *Spec, args [][]byte) *acl.Request {
	q := &r.request
	q.Command, q.Free, q.Args = spec.ID, spec.Flags&NoAuth != 0, args
	q.Keys, q.Channels = q.Keys[:0], q.Channels[:0]
	if !spec.ArityOK(len(args)) {
		return q
	}
	if refs, ok := spec.AppendKeys(args, r.refs[:0]); ok {
		if r.refs = refs; spec.VaryFlags != nil {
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

// accessOf returns the rights that a command needs for a key.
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
	return limits == nil || limits.ReadsAll(c.Rights.Request(c.Spec, c.Args))
}
