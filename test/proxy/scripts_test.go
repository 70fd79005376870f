package proxy

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/internal/datadriven"
	"kvorum/server/servertest"
	"kvorum/test/peer"
)

// leftOut are the scripts and families that are not run through the proxy, by the reason.
var leftOut = map[string][]string{
	"they administer one server, and look at what that has changed": {
		"sentinelcmd", "aclcmd/databases", "aclcmd/refusals", "aclcmd/setuser", "aclcmd/wire/blocked", "conncmd/auth", "conncmd/hello", "conncmd/wire/client_pause",
		"replcmd/replicaof", "servercmd/bgrewriteaof", "servercmd/module", "servercmd/slowlog", "servercmd/slowlog_entries", "servercmd/wire/monitor",
		"conncmd/import_source",
		"servercmd/wire/announce_valkey", "servercmd/wire/announce_version",
		"servercmd/commandlog", "servercmd/hotkeys"},
	"COMPAT.md, proxy-clients: the proxy has the filters of Redis 7.2": {"conncmd/client_filters", "conncmd/client_capa"},
	"COMPAT.md, proxy-messages: messages come a moment after the reply": {"conncmd/wire/tracking", "pubsubcmd/wire/events_all",
		"pubsubcmd/wire/events_fields", "pubsubcmd/wire/events_replaced", "pubsubcmd/wire/events_which_fields"},
}

// ofOneShard are the scripts that run through a proxy with one server, by the reason.
var ofOneShard = map[string][]string{
	"commands with keys of several servers are watched, wait, or name other databases": {
		"txncmd/multi", "keycmd/copy", "hashcmd/fieldttl", "hashcmd/fieldttl_table", "listcmd/wire/blocking"},
	"they look at what a copy of a key does not keep": {
		"bitcmd/bitop", "bitcmd/frequency", "keycmd/frequency", "zsetcmd/frequency", "setcmd/combine", "strcmd/lcs"},
	"DEBUG is asked about keys of several servers": {
		"servercmd/debug_collections", "servercmd/debug_digest", "servercmd/debug_encodings", "servercmd/debug_forms", "servercmd/debug_ordered",
		"servercmd/debug_stream"},
	"a JSON.MSET that is split can fail in one part alone":    {"jsoncmd/set"},
	"a script uses keys that it does not name":                {"scriptcmd/eval"},
	"events of several servers come in an order of their own": {"pubsubcmd/wire/events"},
}

// among reports whether a table names a script or its family.
func among(table map[string][]string, name string) bool {
	family, _, _ := strings.Cut(name, "/")
	for _, names := range table {
		if slices.Contains(names, name) || slices.Contains(names, family) {
			return true
		}
	}
	return false
}

// The script tests of all commands, whose replies real servers have written, pass through the proxy on four shards. What the proxy
// refuses for one of its two reasons is executed beside it, so that the script can go on.
func TestScriptsOfAllCommands(t *testing.T) {
	t.Parallel()
	root := filepath.Join("..", "..", "command")
	var files []string
	for _, dir := range []string{"", "wire"} {
		found, err := filepath.Glob(filepath.Join(root, "*cmd", "testdata", dir, "*.txt"))
		if err != nil || len(found) == 0 {
			t.Fatalf("no scripts in %s (%v)", root, err)
		}
		files = append(files, found...)
	}
	for _, file := range files {
		name := strings.NewReplacer("../../command/", "", "testdata/", "", ".txt", "").Replace(filepath.ToSlash(file))
		if among(leftOut, name) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			count := 4
			if among(ofOneShard, name) {
				count = 1
			}
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for try := 1; ; try++ {
				s := startShards(t, count)
				last, stalled := time.Now(), false
				err = datadriven.RunHelped(t, file, s.proxy, func(conn string, proto int, args [][]byte, reply []byte) []byte {
					reply = s.help(conn, proto, args, reply)
					stalled = stalled || time.Since(last) > stallMin
					last = time.Now()
					return reply
				})
				if err == nil || !stalled || try == 3 || !readsTheClock.Match(text) {
					break
				}
				t.Log(err)
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
}

// readsTheClock matches scripts whose replies may be right only if little time passes between two commands, as when a pattern stands for
// a TTL. Such a script is run again only if a command has taken longer than stallMin.
var readsTheClock = regexp.MustCompile(`(?i)idle|ttl|expire| px `)

const stallMin = 20 * time.Millisecond

// shards are servers behind a proxy, and a spare one for commands that need keys of several.
type shards struct {
	t       *testing.T
	proxy   string
	direct  []*peer.Conn
	through *peer.Conn // to the proxy
	spare   *peer.Conn
	dbs     map[string]string // database of each connection of the script
	protos  map[string]int    // protocol of each connection that has changed it
	txns    map[string]*txn   // transaction of each connection that is in one
}

// txn is a transaction of a script.
type txn struct {
	commands [][]string
	refused  bool // the proxy has refused a command: the spare server executes all
}

func startShards(t *testing.T, count int) *shards {
	s := &shards{t: t, dbs: map[string]string{}, protos: map[string]int{}, txns: map[string]*txn{}}
	p := pool{lines: []string{"keys_apart: refuse", "hash: murmur", `hash_tag: "{}"`, "servers:"}}
	for i := range count {
		sock := servertest.Start(t).Socket
		p.lines = append(p.lines, fmt.Sprintf(" - %s:1 server%d", sock, i))
		s.direct = append(s.direct, connect(t, sock))
	}
	s.proxy, _ = start(t, p)
	s.spare = connect(t, servertest.Start(t).Socket)
	return s
}

// raw sends a request and returns the bytes of its reply.
func (s *shards) raw(c *peer.Conn, words ...string) []byte {
	if err := c.Send(request(words...)); err != nil {
		s.t.Fatal(err)
	}
	reply, err := c.Reply()
	if err != nil {
		s.t.Fatal(err)
	}
	return reply
}

// help implements datadriven.Helper.
func (s *shards) help(conn string, proto int, args [][]byte, reply []byte) []byte {
	var words []string
	for _, a := range args {
		words = append(words, string(a))
	}
	switch name := strings.ToLower(words[0]); {
	case len(reply) == 0 || reply[0] == '-':
	case name == "select":
		s.dbs[conn] = words[1]
	case name == "hello" && len(words) > 1:
		s.protos[conn] = int(words[1][0] - '0')
	case name == "reset":
		s.dbs[conn], s.protos[conn] = "0", 2
	}
	db := cmp.Or(s.dbs[conn], "0")
	proto = cmp.Or(s.protos[conn], proto)
	there := func(c *peer.Conn, commands ...[]string) (last []byte) {
		s.raw(c, "SELECT", db)
		s.raw(c, "HELLO", fmt.Sprint(proto))
		for _, command := range commands {
			last = s.raw(c, command...)
		}
		s.raw(c, "HELLO", "2")
		return last
	}
	administers, crossSlot := bytes.Contains(reply, []byte("it administers one server")), bytes.HasPrefix(reply, []byte("-CROSSSLOT"))
	switch t, name := s.txns[conn], strings.ToLower(words[0]); {
	case t == nil && name == "multi" && reply[0] == '+':
		s.txns[conn] = &txn{commands: [][]string{words}}
	case t != nil && (name == "exec" || name == "discard" || name == "reset"):
		delete(s.txns, conn)
		if t.refused && name == "exec" {
			return s.atSpare(db, func() []byte { return there(s.spare, append(t.commands, words)...) })
		}
	case t != nil:
		t.commands = append(t.commands, words)
		if administers || crossSlot {
			t.refused = true
			return []byte("+QUEUED\r\n")
		}
	case administers:
		var replies [][]byte
		for _, c := range append(s.direct, s.spare) {
			replies = append(replies, there(c, words))
		}
		return replies[max(slices.IndexFunc(replies, func(r []byte) bool { return r[0] != '-' }), 0)] // only one server has a key
	case crossSlot:
		return s.atSpare(db, func() []byte { return there(s.spare, words) })
	}
	return reply
}

// atSpare copies the keys of a database to the spare server, calls execute, and copies the changes back.
func (s *shards) atSpare(db string, execute func() []byte) []byte {
	if s.through == nil {
		s.through = connect(s.t, s.proxy)
	}
	type stored struct{ value, until string }
	read := func(c *peer.Conn) map[string]stored {
		s.raw(c, "SELECT", db)
		all := map[string]stored{}
		keys, _ := c.Do("KEYS", "*")
		for _, key := range keys.Elems {
			value, _ := c.Do("DUMP", string(key.Str))
			until, _ := c.Do("PEXPIRETIME", string(key.Str))
			all[string(key.Str)] = stored{string(value.Str), fmt.Sprint(max(until.Int, 0))}
		}
		return all
	}
	write := func(c *peer.Conn, from, to map[string]stored) {
		for key := range from {
			if _, stays := to[key]; !stays {
				s.raw(c, "DEL", key)
			}
		}
		for key, now := range to {
			if now != from[key] {
				s.raw(c, "RESTORE", key, now.until, now.value, "REPLACE", "ABSTTL")
			}
		}
	}
	s.raw(s.spare, "FLUSHALL")
	s.raw(s.spare, "SELECT", db)
	write(s.spare, nil, read(s.through))
	before := read(s.spare)
	reply := execute()
	write(s.through, before, read(s.spare))
	return reply
}
