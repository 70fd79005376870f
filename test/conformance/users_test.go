package conformance

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvorum/resp"
	"kvorum/test/peer"
)

// Users with random rules send random commands to both servers, while an administrator changes their
// rules. All replies, the rules as the servers print them, and ACL LOG must be equal. A wrong decision
// about a right would show as a NOPERM of one server only.
func TestUsers(t *testing.T) {
	theirs, err := newSide(peer.StartOracle(t))
	if err != nil {
		t.Fatal(err)
	}
	if peer.Older(theirs.srv.Version, "7.2.0") {
		t.Skip("needs a server of 7.2 (REDIS_SERVER): 7.0 has other texts, and other entries in ACL LOG")
	}
	ours, err := newSide(peer.StartKvorum(t, argsFor(theirs.srv, []string{"--io-threads", "3"})...))
	if err != nil {
		t.Fatal(err)
	}
	g, err := newGenerator(theirs.srv)
	if err != nil {
		t.Fatal(err)
	}
	r := &aclRun{pair: &pair{ours: ours, theirs: theirs}, g: g}
	seed, streams := firstSeed(t), 0
	for end := time.Now().Add(share(t, 0.2)); streams == 0 || time.Now().Before(end); streams++ {
		r.words, r.log = newWords(seed), nil
		if text := r.stream(*flagSize); text != "" {
			t.Fatalf("seed %d: %s and %s differ after\n%s\n%s", seed, ours.srv, theirs.srv, strings.Join(r.log, "\n"), text)
		}
		seed++
	}
	t.Logf("%s and %s: %d streams, %d refusals, last seed %d", ours.srv, theirs.srv, streams, r.refused, seed-1)
	if r.refused == 0 {
		t.Error("nothing was refused")
	}
}

// aclRun is a run of streams with users. The connection i belongs to the user ui.
type aclRun struct {
	*pair
	*words
	g       *generator
	log     []string // changes of rules, and the latest request
	refused int
}

// stream runs one stream and returns the first difference, "" if there is none.
func (r *aclRun) stream(size int) string {
	if err := r.reset(); err != nil {
		return err.Error()
	}
	if text := r.asAdmin("ACL", "LOG", "RESET"); text != "" {
		return text
	}
	for i := range connCount {
		if text := r.begin(i); text != "" {
			return text
		}
	}
	for range size {
		text, user := "", r.IntN(connCount)
		switch r.IntN(24) {
		case 0, 1:
			text = r.asAdmin(append([]string{"ACL", "SETUSER", userName(user)}, r.rules()...)...)
		case 2:
			if !isValkey9(r.theirs.srv) { // it adds databases, and keeps patterns that ~* includes
				text = r.asAdmin("ACL", "GETUSER", userName(user))
			}
		case 3:
			text = r.asAdmin(append([]string{"ACL", "DRYRUN", userName(user)}, r.g.request(r.words)...)...)
		case 4:
			if text = r.compareLog(); text == "" && r.chance(4) {
				text = r.asAdmin("ACL", "LOG", "RESET")
			}
		case 5:
			if r.chance(4) {
				text = r.begin(user)
			}
		case 6:
			text = r.transaction(user)
		default:
			text = r.asUser(user, r.request())
		}
		if text != "" {
			return text
		}
	}
	return r.compareLog()
}

func userName(i int) string { return fmt.Sprint("u", i) }

// begin gives a user many permissions and logs its connection in.
func (r *aclRun) begin(user int) string {
	name := userName(user)
	if text := r.asAdmin("ACL", "SETUSER", name, "reset", "on", "nopass", "+@all", "~*", "&*"); text != "" {
		return text
	}
	if text := r.asAdmin(append([]string{"ACL", "SETUSER", name}, r.rules()...)...); text != "" {
		return text
	}
	return r.asUser(user, op{args: []string{"AUTH", name, "p"}})
}

// request makes a request of a user. Connections stay what they are, and requests that would change
// users are the administrator's.
func (r *aclRun) request() op {
	o := op{args: r.g.request(r.words)}
	switch fullName(o.args) {
	case "quit", "reset", "hello", "auth":
		o.args = []string{"PING"}
	}
	if r.chance(8) && !standsAlone(o.args) {
		o.by = &callers[r.IntN(len(callers))]
	}
	return o
}

// transaction queues some commands, changes rules between them, and executes what is left.
func (r *aclRun) transaction(user int) string {
	text := r.asUser(user, op{args: []string{"MULTI"}})
	for n := r.IntN(4); n >= 0 && text == ""; n-- {
		o := op{args: []string{r.from([]string{"GET", "INCR", "APPEND", "STRLEN"}), r.key()}}
		if o.args[0] == "APPEND" {
			o.args = append(o.args, "x")
		}
		text = r.asUser(user, o)
		if text == "" && r.chance(4) && !isRedis8(r.theirs.srv) { // EXEC of Redis 8.8 misses that a key has been revoked
			text = r.asAdmin(append([]string{"ACL", "SETUSER", userName(user)}, r.rules()...)...)
		}
	}
	if text == "" {
		text = r.asUser(user, op{args: []string{"EXEC"}})
	}
	if text == "" {
		text = r.asUser(user, op{args: []string{"DISCARD"}}) // EXEC may be forbidden
	}
	return text
}

// asUser sends a request of a user and returns how the replies differ.
func (r *aclRun) asUser(user int, o op) string {
	wire := resp.AppendCommandStrings(nil, o.sent()...)
	ours, theirs, err := r.both(r.ours.conns[user], r.theirs.conns[user], wire)
	if err != nil {
		return fmt.Sprintf("%s: %.300q: %v", userName(user), o.sent(), err)
	}
	if strings.Contains(string(theirs), "NOPERM") || strings.Contains(string(theirs), "ACL failure") {
		r.refused++
	}
	if same(r.theirs.srv, o.args, ours, theirs) {
		return ""
	}
	return fmt.Sprintf("%s: %.600q\nhave %.600q\nwant %.600q", userName(user), o.sent(), ours, theirs)
}

// asAdmin sends a request of the administrator and returns how the replies differ.
func (r *aclRun) asAdmin(args ...string) string {
	if strings.EqualFold(args[1], "setuser") {
		r.log = append(r.log, fmt.Sprintf("%q", args))
	}
	ours, theirs, err := r.both(r.ours.admin, r.theirs.admin, resp.AppendCommandStrings(nil, args...))
	switch {
	case err != nil:
		return fmt.Sprintf("%.300q: %v", args, err)
	case string(ours) == string(theirs), args[1] == "DRYRUN" && known(r.theirs.srv, args[3:]):
		return ""
	}
	return fmt.Sprintf("%.600q\nhave %.600q\nwant %.600q", args, ours, theirs)
}

func (r *aclRun) both(a, b *peer.Conn, wire []byte) (ours, theirs []byte, err error) {
	if err = b.Send(wire); err == nil {
		err = a.Send(wire)
	}
	if err == nil {
		theirs, err = b.Reply()
	}
	if err == nil {
		ours, err = a.Reply()
	}
	return ours, theirs, err
}

// compareLog returns how ACL LOG differs, apart from times and connections.
func (r *aclRun) compareLog() string {
	var texts [2]string
	for i, s := range []*side{r.ours, r.theirs} {
		v, err := s.admin.Do("ACL", "LOG", "1000")
		if err != nil {
			return err.Error()
		}
		for _, entry := range v.Elems {
			for k := 0; k+1 < len(entry.Elems); k += 2 {
				switch name := string(entry.Elems[k].Str); name {
				case "count", "reason", "context", "object", "username":
					texts[i] += name + "=" + entry.Elems[k+1].Text() + " "
				}
			}
			texts[i] += "\n"
		}
	}
	if texts[0] == texts[1] {
		return ""
	}
	return "ACL LOG is\n" + texts[0] + "and should be\n" + texts[1]
}

// Words for the rules of users.
var (
	categoryPool = []string{"read", "write", "string", "list", "set", "sortedset", "keyspace", "fast", "slow", "dangerous", "connection", "scripting", "bitmap",
		"geo", "hyperloglog", "transaction", "pubsub", "admin", "blocking", "stream", "nosuch"}
	rulePool = []string{"on", "nopass", "sanitize-payload", "skip-sanitize-payload", "allkeys", "resetkeys", "allchannels", "resetchannels", "+@all", "~*", "%R~*", "%W~*", "&*",
		"&c*", "+select|0", "+select|1", "+config|get", "-config", "-client|list", "+client", "+object|encoding", "-object", "what", "", ">x", "<x", "<y", "%~x", "~a b", "+eval", "-eval"}
)

// rules returns words of ACL SETUSER, nearly all of them right.
func (r *aclRun) rules() (list []string) {
	for n := r.IntN(6); n >= 0; n-- {
		list = append(list, r.rule())
	}
	if r.chance(5) {
		list = append(list, "("+r.keyRule()+" +@all", "-"+r.commandName()+")")
	}
	return list
}

func (r *aclRun) rule() string {
	switch r.IntN(8) {
	case 0:
		return r.from([]string{"+@", "-@", "-@"}) + r.anyCase(r.from(categoryPool))
	case 1, 2:
		return r.from([]string{"+", "-"}) + r.anyCase(r.commandName())
	case 3:
		return "resetkeys"
	case 4, 5, 6:
		return r.keyRule()
	}
	return r.from(rulePool)
}

func (r *aclRun) commandName() string { return r.g.pick(r.words).FullName() }

// keyRule returns a pattern that matches some of the keys of streams.
func (r *aclRun) keyRule() string {
	key := strings.Map(func(c rune) rune {
		if c <= ' ' || c > '~' || strings.ContainsRune(`"'()`, c) {
			return '?'
		}
		return c
	}, r.key())
	if len(key) > 0 && r.chance(2) {
		key = key[:1] + "*"
	}
	return r.from([]string{"~", "~", "~", "%R~", "%W~", "%RW~"}) + key
}
