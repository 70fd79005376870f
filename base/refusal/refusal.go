// Package refusal remembers the newest errors that show a misconfigured application: CROSSSLOT, NOPERM, NOAUTH and WRONGPASS. Servers and
// proxies report them in INFO, where kvorum status finds them. Counters would not do: they tell neither when an error happened nor who
// got it, and every replica adds a NOAUTH to them when it connects.
//
// R1: a refusal has no key, value or password, and a failed login no user: that may be a password in the wrong place.
// R2: checks are no refusals. These are the commands of isCheck, everything on a connection of kvorum's programs (IsTool), and a NOAUTH
// or WRONGPASS after which the connection authenticates.
//
// Any goroutine may use a Recent, under any lock. The package must not know sessions or clocks.
package refusal

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"kvorum/base/nodeinfo"
)

// Code is a kind of refusal.
type Code uint8

// The codes.
const (
	CrossSlot Code = iota
	NoPerm
	NoAuth
	WrongPass
	Codes // their number
)

var codeNames = [Codes]string{CrossSlot: "CROSSSLOT", NoPerm: "NOPERM", NoAuth: "NOAUTH", WrongPass: "WRONGPASS"}

// String returns the code as an error reply has it.
func (c Code) String() string { return codeNames[c] }

// Field returns the name of the code's field in a server's INFO.
func (c Code) Field() string { return "last_" + strings.ToLower(c.String()) }

// ProxyField returns the name of the code's field in a proxy's INFO, which also has a server's fields.
func (c Code) ProxyField() string { return "proxy_" + c.Field() }

// Of returns the code of an error reply, which begins with a dash. ok is false for any other error, and for a check. command is in lower
// case, as in cluster|myid.
func Of(reply, command string) (code Code, ok bool) {
	if strings.HasPrefix(reply, "-ERR invalid password") { // a pool with redis_auth answers as twemproxy does
		return WrongPass, true
	}
	reply = strings.TrimPrefix(strings.TrimPrefix(reply, "-"), "EXECABORT Transaction discarded because of: ")
	word, _, _ := strings.Cut(reply, " ")
	at := slices.Index(codeNames[:], word)
	if at < 0 {
		return 0, false
	}
	return Code(at), !isCheck(Code(at), command)
}

// isCheck reports whether a command is one whose senders expect that it may be refused.
func isCheck(code Code, command string) bool {
	name, _, _ := strings.Cut(command, "|")
	switch name {
	case "ping", "info", "role": // health probes and load balancers
		return true
	case "replconf", "psync", "shared": // other servers
		return true
	}
	switch command {
	case "cluster|myid", "client|id": // a proxy's handshake, also on the connection that finds out whether a password is needed
		return true
	case "client|setname", "client|setinfo": // proxies and client libraries do without them
		return code == NoPerm
	}
	return false
}

// IsTool reports whether a connection's name is that of one of kvorum's programs, or of a Sentinel.
func IsTool(name string) bool {
	return strings.HasPrefix(name, "kvorum-") || strings.HasPrefix(name, "sentinel-")
}

// Refusal is a request that was refused.
type Refusal struct {
	Code    Code
	Client  uint64 // ID of the connection
	AtMs    int64  // Unix time
	Command string // from the command table; "" if unknown
	User    string
	Address string // HOST:PORT of the client
}

// kept is how many clients are remembered for each code. More than one, because the newest may turn out to be a check.
const kept = 16

// Recent has the newest refusals. The zero value is ready.
type Recent struct {
	mu     sync.Mutex
	byCode [Codes][]Refusal // one for each client at most, the newest last
}

// Add remembers a refusal.
func (r *Recent) Add(f Refusal) {
	if f.Code == NoAuth || f.Code == WrongPass {
		f.User = ""
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	list := without(r.byCode[f.Code], f.Client)
	if len(list) == kept {
		list = slices.Delete(list, 0, 1)
	}
	r.byCode[f.Code] = append(list, f)
}

func without(list []Refusal, client uint64) []Refusal {
	return slices.DeleteFunc(list, func(f Refusal) bool { return f.Client == client })
}

// Forgive forgets the NOAUTH and the WRONGPASS of a client that has authenticated, or has turned out to be a tool.
func (r *Recent) Forgive(client uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.byCode[NoAuth], r.byCode[WrongPass] = without(r.byCode[NoAuth], client), without(r.byCode[WrongPass], client)
}

// Reset forgets everything.
func (r *Recent) Reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.byCode[:])
}

// Newest returns the value of a code's field in INFO, "" if there has been no such refusal.
func (r *Recent) Newest(code Code, nowMs int64) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := r.byCode[code]
	if len(list) == 0 {
		return ""
	}
	f := list[len(list)-1]
	return fmt.Sprintf("seconds_ago=%d,command=%s,user=%s,addr=%s", max(nowMs-f.AtMs, 0)/1000, escape(f.Command), escape(f.User), escape(f.Address))
}

// valueBytesMax is where escape cuts a text.
const valueBytesMax = 128

// escape returns a text as a value in a list like a=1,b=2: the bytes that could end it, or are not printable ASCII, become \xHH.
func escape(text string) string {
	var b strings.Builder
	for _, c := range []byte(text[:min(len(text), valueBytesMax)]) {
		if c <= ' ' || c > '~' || c == ',' || c == '=' || c == '\\' {
			fmt.Fprintf(&b, `\x%02x`, c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

// Report is what a field of INFO says. Its texts stay escaped.
type Report struct {
	SecondsAgo             int64
	Command, User, Address string
}

// Parse reads what Newest has returned. ok is false if the value has no age.
func Parse(value string) (r Report, ok bool) {
	pairs := nodeinfo.Pairs(value)
	seconds, err := strconv.ParseInt(pairs["seconds_ago"], 10, 64)
	return Report{SecondsAgo: seconds, Command: pairs["command"], User: pairs["user"], Address: pairs["addr"]}, err == nil
}
