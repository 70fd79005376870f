package conncmd

import (
	"kvorum/base/ascii"
	"kvorum/base/num"
	"kvorum/base/refusal"
	"kvorum/command"
	"kvorum/command/servercmd"
)

var helloSpec = &command.Spec{
	Name: "hello", Since: "6.0.0", Group: "connection", Complexity: "O(1)",
	Summary: "Agrees on the protocol version and, with options, authenticates and names the connection.",
	Arity:   -1, Flags: command.NoScript | command.Loading | command.Stale | command.Fast | command.NoAuth | command.AllowBusy, Categories: command.CatConnection,
	History: []command.Change{
		{Since: "6.2.0", Text: "`protover` made optional; when called without arguments the command reports the current connection's context."},
	},
	Args: []command.Arg{
		{Name: "arguments", Type: "block", Optional: true, Args: []command.Arg{
			{Name: "protover", Type: "integer"},
			{Name: "auth", Type: "block", Token: "AUTH", Optional: true, Args: []command.Arg{
				{Name: "username", Type: "string"},
				{Name: "password", Type: "string"},
			}},
			{Name: "clientname", Type: "string", Token: "SETNAME", Optional: true},
		}},
	},
	Handler: hello,
}

const (
	errProtoNotInt  = "-ERR Protocol version is not an integer or out of range"
	errNoProto      = "-NOPROTO unsupported protocol version"
	errHelloOption  = "-ERR Syntax error in HELLO option '"
	serverNameHello = "redis" // client libraries check this name
)

// Error texts that the proxy has, too.
const (
	ErrHelloNoAuth = "-NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time"
	ErrClientName  = "-ERR Client names cannot contain spaces, newlines or special characters."
)

// HelloOptions are the arguments of HELLO. All are checked before any of them takes effect.
type HelloOptions struct {
	Proto          uint8 // 2 or 3; 0: no change
	User, Password []byte
	Login          bool
	Name           []byte
	Named          bool
}

func hello(c *command.Ctx) {
	o, problem := ParseHello(c.Args)
	if problem != "" {
		c.Err(problem)
		return
	}
	if refusal.IsTool(string(o.Name)) {
		c.Sess.Tool = true
		c.Refusals.Forgive(c.Sess.ID)
	}
	if o.Login && !login(c, o.User, o.Password) {
		return
	}
	if c.Sess.Flags&command.Authenticated == 0 {
		c.Err(ErrHelloNoAuth)
		return
	}
	if o.Named {
		c.Sess.Name = string(o.Name)
	}
	if o.Proto != 0 {
		speak(c, o.Proto)
	}
	helloReply(c)
}

// speak changes the version of the protocol. Messages that came earlier are sent before the reply,
// in the old version.
func speak(c *command.Ctx, proto uint8) {
	s := c.Sess
	if s.Proto != proto {
		s.Track.SetProto(proto)
		if s.Sub != nil {
			c.Bus.SetProto(s.Sub, proto)
		} else if s.Inbox != nil {
			s.Inbox.Flush()
		}
		if s.Flags&command.InExec == 0 {
			c.W.Raw(s.TakePushes())
		}
	}
	s.Proto, c.W.Proto = proto, proto
}

// ParseHello reads a request of HELLO, whose arguments the result borrows, or returns the error.
func ParseHello(args [][]byte) (o HelloOptions, problem string) {
	if len(args) == 1 {
		return o, ""
	}
	n, ok := num.ParseInt64(args[1])
	switch {
	case !ok:
		return o, errProtoNotInt
	case n != 2 && n != 3:
		return o, errNoProto
	}
	o.Proto = uint8(n)
	for i := 2; i < len(args); i++ {
		more := len(args) - 1 - i
		switch {
		case ascii.EqualFold(args[i], "auth") && more >= 2:
			o.User, o.Password, o.Login = args[i+1], args[i+2], true
			i += 2
		case ascii.EqualFold(args[i], "setname") && more >= 1:
			o.Name, o.Named = args[i+1], true
			if !Printable(o.Name) {
				return o, ErrClientName
			}
			i++
		default:
			return o, errHelloOption + command.Text(args[i]) + "'"
		}
	}
	return o, ""
}

func helloReply(c *command.Ctx) {
	w, fields, mode := c.W, 7, "standalone"
	if c.Host.Sentinel != nil {
		fields, mode = 6, "sentinel"
	} else if c.Host.Cluster != nil {
		mode = "cluster"
	}
	zone := c.Config.String("availability-zone")
	if zone != "" {
		fields++
	}
	w.Map(fields)
	w.BulkString("server")
	w.BulkString(serverNameHello)
	w.BulkString("version")
	w.BulkString(c.Config.String("announce-version"))
	w.BulkString("proto")
	w.Int(int64(c.Sess.Proto))
	w.BulkString("id")
	w.Int(int64(c.Sess.ID))
	w.BulkString("mode")
	w.BulkString(mode)
	if c.Host.Sentinel == nil { // the role of a Sentinel is its mode
		w.BulkString("role")
		if c.Host.Repl.IsReplica() {
			w.BulkString("replica")
		} else {
			w.BulkString("master")
		}
	}
	w.BulkString("modules")
	if c.AsRedis8 && c.Host.Sentinel == nil {
		servercmd.ReplyModules(c)
	} else {
		w.Array(0)
	}
	if zone != "" {
		w.BulkString("availability_zone")
		w.BulkString(zone)
	}
}
