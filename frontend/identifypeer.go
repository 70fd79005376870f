package frontend

import (
	"bytes"
	"crypto/subtle"
	"fmt"
	"slices"

	"kvorum/acl"
	"kvorum/command"
	"kvorum/netloop"
	"kvorum/resp"
)

// An introduction is the first input of a connection, sent without waiting for a reply. It tells a server at maxclients who is there:
//
//	REPLCONF MEMBER name                   a member, if that is the random name of the group, which clients do not know
//	[AUTH ...] REPLCONF ...                a replica, if its user may run PSYNC
//	[AUTH ...] CLIENT SETNAME sentinel-... a Sentinel, if its user may order a failover, or ask for a vote
//
// Permissions alone would not do, because the users of many applications may run everything. Sentinels of Redis begin like this too.
// Its replicas begin with a PING, like any client.

// introductionMax is the most bytes of an incomplete introduction that a server waits for.
const introductionMax = 16 << 10

// caller is who has sent an introduction.
type caller uint8

const (
	callerUnknown caller = iota // the introduction is incomplete
	callerClient
	callerMember
	callerPeer // a replica or a Sentinel
)

// The user of a replica or a Sentinel must be allowed one of these commands.
var (
	replicaJobs  = []string{"psync"}
	sentinelJobs = []string{"slaveof", "replicaof", "sentinel is-master-down-by-addr"}
)

// identify reads the introduction of a connection. It executes nothing.
func (f *Frontend) identify(c *netloop.Conn, in []byte) caller {
	if subtle.ConstantTimeCompare(in, f.Reserve.Greeting()) == 1 {
		return callerMember
	}
	var auth [][]byte
	args, rest, incomplete := cutRequest(in)
	if (len(args) == 2 || len(args) == 3) && beginsWith(args, "auth") {
		auth = args
		args, _, incomplete = cutRequest(rest)
	}

	var jobs []string
	switch {
	case incomplete && len(in) < introductionMax:
		return callerUnknown
	case beginsWith(args, "replconf"):
		jobs = replicaJobs
	case len(args) == 3 && beginsWith(args, "client", "setname") && bytes.HasPrefix(args[2], []byte("sentinel-")):
		jobs = sentinelJobs
	default:
		return callerClient
	}
	user := f.introducedUser(c, auth)
	if user != nil && slices.ContainsFunc(jobs, func(job string) bool { return f.mayRun(user, job) }) {
		return callerPeer
	}
	return callerClient
}

// cutRequest returns the first request of some input, or nil. incomplete says that a request has begun, and is correct so far.
func cutRequest(in []byte) (args [][]byte, rest []byte, incomplete bool) {
	var parser resp.Parser
	var request resp.Request
	limits := resp.DefaultLimits()
	limits.Unauth = true
	size, whole, _, err := parser.Next(in, &request, &limits)
	if !whole {
		return nil, nil, err == nil && len(in) > 0
	}
	return request.Args, in[size:], false
}

func beginsWith(args [][]byte, words ...string) bool {
	return slices.EqualFunc(args[:min(len(args), len(words))], words, func(arg []byte, word string) bool { return bytes.EqualFold(arg, []byte(word)) })
}

// introducedUser returns the user that a new connection has after the request auth, which may be nil. It returns nil if the connection
// would not be authenticated.
func (f *Frontend) introducedUser(c *netloop.Conn, auth [][]byte) *acl.User {
	users := f.eng.Users
	if auth == nil {
		user, _ := f.certificateUser(c)
		if user == nil && users.Open() {
			return users.Default()
		}
		return user
	}
	name := []byte(users.Default().Name())
	if len(auth) == 3 {
		name = auth[1]
	}
	user := users.Login(name, auth[len(auth)-1])
	if user == nil {
		client := fmt.Sprintf("addr=%s laddr=%s", c.RemoteAddr(), c.LocalAddr())
		users.Log.Add(acl.Entry{Reason: acl.DeniedLogin, Context: "toplevel", Object: "AUTH", User: string(name), Client: client}, f.Clock.NowMs())
	}
	return user
}

// mayRun reports whether the server has a command, which may be a subcommand, and a user may run it.
func (f *Frontend) mayRun(user *acl.User, name string) bool {
	args := bytes.Fields([]byte(name))
	spec := f.eng.Table.Unrenamed().Lookup(args[0])
	if spec != nil && len(args) > 1 {
		spec = spec.Sub(args[1])
	}
	if spec == nil {
		return false
	}
	why, _ := user.Rules().Check(new(command.Permissions).Request(spec, args, 0, f.eng.KS.DBCount()))
	return why == acl.Allowed
}
