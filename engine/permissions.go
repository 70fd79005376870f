package engine

import (
	"kvorum/acl"
	"kvorum/command"
	"kvorum/data/keyspace"
)

// What users may do. Most clients are users who may do everything: User.Limits is nil for them. For
// the others each command is checked before it runs or is queued, and once more when it runs later: in
// a transaction, or when it has waited for keys.

// Contexts of refusals in ACL LOG.
const (
	atTopLevel    = "toplevel"
	inTransaction = "multi"
	inScript      = "lua"
)

// lacksPermission refuses a request that the rules of its user forbid, and reports whether it did.
func (ad *admission) lacksPermission(s *command.Session, spec *command.Spec, args [][]byte) bool {
	if s.User.Gone() {
		s.Flags |= command.CloseAfterReply
		return true
	}
	db := s.DB.Index()
	if s.Txn != nil {
		db = s.Txn.DB
	}
	q := ad.ctx.Permissions.Request(spec, args, db, ad.e.KS.DBCount())
	why, at := s.User.Rules().Check(q)
	if why == acl.Allowed || ad.guarded(s, spec) {
		return why != acl.Allowed
	}
	s.LastCmd = spec
	if s.Txn != nil && spec.Flags&command.NoMulti != 0 {
		ad.refuse(s, spec, errNoMulti)
		return true
	}
	context := atTopLevel
	if s.Txn != nil {
		context = inTransaction
	}
	ad.refuse(s, spec, "-NOPERM "+ad.logRefusal(s, spec, args, why, at, context))
	return true
}

// refusal returns why the rules of a user forbid a command that runs later than the client has sent it,
// "" if they allow it, and adds the refusal to the log. sent is the row of the client's own request: that
// of the command, of EXEC or of EVAL.
func (ad *admission) refusal(s *command.Session, spec *command.Spec, args [][]byte, keys []keyspace.Key, sent *command.Spec, context string) (text string, why acl.Reason) {
	limits := s.User.Limits()
	if limits == nil || spec.Channels == command.NoChannels && limits.Passes(spec.ID, keys) {
		return "", acl.Allowed
	}
	why, at := limits.Check(ad.ctx.Permissions.Request(spec, args, s.DB.Index(), ad.e.KS.DBCount()))
	if why == acl.Allowed {
		return "", why
	}
	s.LastCmd = sent
	return ad.logRefusal(s, spec, args, why, at, context), why
}

// logRefusal adds a refusal to the log and returns the text for the client.
func (ad *admission) logRefusal(s *command.Session, spec *command.Spec, args [][]byte, why acl.Reason, at int, context string) string {
	object := spec.FullName()
	if at != 0 {
		object = string(args[at])
	}
	client := ""
	if host := ad.e.hooks.Host; host != nil && host.Clients != nil {
		client = host.Clients.Describe(s)
	}
	ad.e.Users.Log.Add(acl.Entry{Reason: why, Context: context, Object: object, User: s.User.Name(), Client: client}, ad.ctx.Now)
	return why.Text(s.User.Name(), spec.FullName())
}

// rulesChanged returns the error for a command of a transaction that was allowed when it was queued,
// "" if it still is.
func (tx *transaction) rulesChanged(s *command.Session, q *command.Queued, keys []keyspace.Key) string {
	_, why := tx.w.admission.refusal(s, q.Spec, q.Args, keys, tx.row, inTransaction)
	return why.ErrAtExec()
}
