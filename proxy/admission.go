package proxy

import (
	"math"
	"slices"
	"strings"

	"kvorum/acl"
	"kvorum/base/ascii"
	"kvorum/command"
	"kvorum/proxy/backend"
	"kvorum/proxy/wire"
)

// verdict is what admit says of a request.
type verdict uint8

const (
	admitted  verdict = iota // the request goes its way
	dealtWith                // the request has its reply
	deferred                 // the request has to wait, and is served once more
)

// errNoAuth is worded as by nutcracker, without a full stop.
const errNoAuth = "-NOAUTH Authentication required"

// admit looks at a request of a client that is in a special state, before the request goes its way.
func (s *session) admit(r *rule, args [][]byte) verdict {
	if v := s.admitAny(r.spec.Flags&command.NoAuth != 0); v != admitted {
		return v
	}
	if s.tracking != nil {
		s.tracking.next(s, r)
	}
	if s.name != "" || s.kind.Name != (backend.ConnName{}) {
		s.forwardName()
	}
	closes := s.layout.options.Clients.CloseOnBad
	switch {
	case !r.spec.ArityOK(len(args)) && r.way == toKeys && r.spec.Arity < 0 && len(args) > 1: // twemproxy passes such a request on
		s.refuse(r, r.spec.ErrArity())
		return dealtWith
	case !r.spec.ArityOK(len(args)), closes && r.way == inParts && (len(args)-1)%r.step != 0:
		s.refuseBad(r, r.spec.ErrArity())
		return dealtWith
	case closes && r.way == refused:
		s.refuseBad(r, r.why)
		return dealtWith
	case s.user != nil && s.lacksPermission(r, args):
		return dealtWith
	case s.layout.policy != nil:
		if v := s.withinPolicy(s.layout.policy, r, args); v != admitted {
			return v
		}
	}
	switch {
	case s.topics != nil && s.kind.Proto == 2 && !r.spec.WhileSubscribed:
		s.refuse(r, "-ERR Can't execute '"+r.spec.FullName()+"': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
	case s.txn != nil && !r.spec.AtOnce:
		s.enqueue(r, args)
	default:
		if s.tracking != nil {
			s.loopPool.trackers.note(s, r, args)
		}
		return admitted
	}
	return dealtWith
}

// admitAny does the part of admit that does not depend on the command. free says that the client need not be logged in.
func (s *session) admitAny(free bool) verdict {
	if s.replies == replySkipped && s.requests > s.skipped {
		if !s.alone() {
			return deferred
		}
		s.setReplies(repliesOn)
	}
	switch {
	case free:
	case !s.authenticated && s.anonymous:
		if s.alone() {
			s.begin((*job).tryAnonymous)
		}
		return deferred
	case !s.authenticated:
		s.say(errNoAuth)
		return dealtWith
	case s.quota != nil:
		return s.withinQuota()
	}
	return admitted
}

// refuse answers a request with an error, which lets the client's transaction fail. r is nil for an unknown command.
func (s *session) refuse(r *rule, text string) {
	if r != nil && r.spec.Name == "exec" {
		s.txn, text = nil, wire.ExecRefused+strings.TrimPrefix(string(wire.ErrorText([]byte(text))), "ERR ")
		s.unwatch()
		s.review()
	} else if s.txn != nil {
		s.txn.failed = true
	}
	s.say(text)
}

// errSelectInTxn is needed because a queued SELECT may fail at the server, so the database of the next commands is not known.
const errSelectInTxn = "-ERR SELECT inside MULTI is not supported for a proxy user that is restricted to databases"

// lacksPermission refuses a request that the ACL file forbids to the client's user, and reports whether it did.
func (s *session) lacksPermission(r *rule, args [][]byte) bool {
	limits := s.user.Limits()
	if limits == nil {
		return false
	}
	if s.txn != nil && r.spec.Selects() && limits.RestrictsDatabases() {
		s.refuse(r, errSelectInTxn)
		return true
	}
	why, option := s.checkPermissions(limits, r, args)
	if option != "" {
		s.refuse(r, "-ERR "+option+" option of SORT denied due to insufficient ACL permissions.")
	} else if why != acl.Allowed {
		s.refuse(r, "-NOPERM "+why.Text(s.userName, r.spec.FullName()))
	}
	if why != acl.Allowed {
		s.countDenied(why)
	}
	return why != acl.Allowed
}

// checkPermissions returns why a user's rules forbid a request. option names the option of SORT, if that is the reason.
func (s *session) checkPermissions(limits *acl.Rules, r *rule, args [][]byte) (why acl.Reason, option string) {
	if int(r.id) >= len(s.loop.proxy.rules) {
		return acl.DeniedCommand, "" // rules cannot name a command that only the servers know
	}
	databases := math.MaxInt32 // only the servers know
	if s.loopPool.layout.options.hasOneDatabase() {
		databases = 1
	}
	request := s.loop.permissions.Request(r.spec, args, int(s.kind.DB), databases)
	why, _ = limits.Check(request)
	if why == acl.Allowed && r.spec.Finds != nil && !limits.ReadsAll(request) {
		if option := patternOption(args); option != "" { // the servers see the proxy's user, so they would let the pattern read any key
			return acl.DeniedKey, option
		}
	}
	return why, ""
}

// revoked returns the error for a command of a transaction that a reload has forbidden since it was queued, "" if it is still allowed.
func (s *session) revoked(c queued) string {
	if s.user == nil || s.user.Limits() == nil {
		return ""
	}
	why, _ := s.checkPermissions(s.user.Limits(), c.rule, c.args)
	if why != acl.Allowed {
		s.countDenied(why)
	}
	return why.ErrAtExec()
}

// patternOption returns the first option of SORT, BY or GET, whose pattern names other keys; "" if there is none.
func patternOption(args [][]byte) string {
	for i := 2; i+1 < len(args); i++ {
		if (ascii.EqualFold(args[i], "by") || ascii.EqualFold(args[i], "get")) && slices.Contains(args[i+1], '*') {
			return strings.ToUpper(string(args[i]))
		}
	}
	return ""
}
