package pools

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/nutcracker"
	"kvorum/proxy/place"
)

// onePool is a file to which a test adds directives, beginning with line 5.
const onePool = "a:\n  listen: 127.0.0.1:22121\n  servers:\n  - 127.0.0.1:6379:1\n"

const (
	same    = iota // nutcracker gives the same verdict
	lenient        // nutcracker refuses the file
	strict         // nutcracker accepts the file
)

var files = []struct {
	text    string // a whole file, or directives for onePool
	problem string // beginning of the error; empty if the file is good
	verdict int
}{
	// Numbers, truth values and names.
	{text: "timeout: 0"},
	{text: "timeout: 007"},
	{text: "timeout: '400'"},
	{text: "timeout: 2147483647"},
	{text: "timeout: -1", problem: `line 5: timeout: "-1" must be a number from 0 to 2147483647`},
	{text: "timeout: 1s", problem: `line 5: timeout: "1s" must be a number`},
	{text: "timeout: 1_000", problem: `line 5: timeout: "1_000" must be a number`},
	{text: "timeout: 2147483648", problem: `line 5: timeout: "2147483648" must be a number`},
	{text: "timeout: 4294967297", problem: `line 5: timeout: "4294967297" must be a number`, verdict: strict}, // is 1 there
	{text: "backlog: 1024\nclient_connections: 5\nserver_connections: 2\nserver_retry_timeout: 1\nserver_failure_limit: 0"},
	{text: "server_connections: 0", problem: "line 5: server_connections: 0 connections"},
	{text: "redis: true\npreconnect: true\nauto_eject_hosts: false\ntcpkeepalive: true"},
	{text: "redis: True", problem: `line 5: redis: "True" must be true or false`},
	{text: "redis: yes", problem: `line 5: redis: "yes" must be true or false`},
	{text: "reuseport: true", verdict: lenient},
	{text: "hash: md5\ndistribution: modula"},
	{text: "hash: MD5", problem: `line 5: hash: "MD5" is unknown: choose one of one_at_a_time, md5`},
	{text: "distribution: ring", problem: `line 5: distribution: "ring" is unknown: choose one of ketama, modula, random`},
	{text: `hash_tag: "{}"`},
	{text: "hash_tag: $$"},
	{text: "hash_tag: {}", problem: "line 5: text that begins with [ or { must be in quotes"},
	{text: "hash_tag: '{'", problem: `line 5: hash_tag: "{" must have two characters`},

	// Directives.
	{text: "redis_auth: secret", problem: "line 5: redis_auth needs redis: true"},
	{text: "redis_auth: secret\nredis_db: 3\nredis: true"},
	{text: "redis_auth:", problem: "line 5: redis_auth is empty"},
	{text: "redis: true\nredis: true", problem: "line 6: redis is already set in line 5"},
	{text: "listen: 127.0.0.1:22122", problem: "line 5: listen is already set in line 2"},
	{text: "sentinel: x", problem: `line 5: unknown directive "sentinel": there are aclfile, auto_eject_hosts, backlog`},
	{text: "Timeout: 1", problem: `line 5: unknown directive "Timeout"`},
	{text: "timeout:\n- 1", problem: "line 6: timeout takes one value: only cache_prefixes, command_limits, deny_commands, moves_to, prefix_limits, sentinels, servers, tls_more_certs, user_limits can be lists"},
	{text: "timeout:\n  a: 1", problem: "line 6: timeout must be a single text"},

	// Servers.
	{text: "servers: 127.0.0.1:6380:1"},
	{text: "servers: 127.0.0.1:6379:1 b"},
	{text: "servers: 127.0.0.1:6379:2", problem: `line 5: the server in line 4 is called "127.0.0.1:6379" too`},
	{text: "servers: no.such.host:6379:1"},
	{text: "servers: ::1:6379:1"},
	{text: "servers: /run/a b:1", problem: `line 5: servers: "/run/a b:1" must be`},
	{text: "servers: /run/a:1"},
	{text: "servers: /run/a:b:1", problem: `line 5: servers: "/run/a:b:1" must be`},
	{text: "servers: 127.0.0.1:6380", problem: `line 5: servers: "127.0.0.1:6380" must be HOST:PORT:WEIGHT`},
	{text: "servers: 127.0.0.1:6380:0", problem: `line 5: servers: the weight "0" of "127.0.0.1:6380:0"`},
	{text: "servers: 127.0.0.1:6380:x", problem: `line 5: servers: the weight "x"`},
	{text: "servers: 127.0.0.1:6380:1  x", problem: `line 5: servers: the weight "1 "`},
	{text: "servers: 127.0.0.1:0:1", problem: `line 5: servers: the port "0"`},
	{text: "servers: 127.0.0.1:65536:1", problem: `line 5: servers: the port "65536"`},
	{text: "servers: :6380:1", problem: `line 5: servers: ":6380:1" must be`, verdict: strict}, // can never be reached there

	// Addresses of pools.
	{text: "a:\n  listen: /run/a.sock 0666\n  servers:\n  - a:1:1"},
	{text: "a:\n  listen: /run/a.sock rw\n  servers:\n  - a:1:1"},
	{text: "a:\n  listen: /run/a.sock 1777\n  servers:\n  - a:1:1", problem: `line 2: listen: the permissions "1777"`},
	{text: "a:\n  listen: /run/a.sock -1\n  servers:\n  - a:1:1", problem: `line 2: listen: the permissions "-1"`},
	{text: "a:\n  listen: /" + strings.Repeat("a", 107) + "\n  servers:\n  - a:1:1", problem: "line 2: listen: the path of a Unix socket can have 107 bytes"},
	{text: "a:\n  listen: /" + strings.Repeat("a", 106) + "\n  servers:\n  - a:1:1"},
	{text: "a:\n  listen: 22121\n  servers:\n  - a:1:1", problem: `line 2: listen: "22121" must be an address and a port`},
	{text: "a:\n  listen: ':22121'\n  servers:\n  - a:1:1", problem: `line 2: listen: ":22121" must be an address and a port`},
	{text: "a:\n  listen: 127.0.0.1:x\n  servers:\n  - a:1:1", problem: `line 2: listen: the port "x"`},

	// Pools.
	{text: "a:\n  servers:\n  - a:1:1", problem: "line 1: the pool a does not say where it listens"},
	{text: "a:\n  listen: 127.0.0.1:1", problem: "line 1: the pool a has no list of servers"},
	{text: "a:\n  listen: 127.0.0.1:1\n  servers: a:1:1", problem: "line 1: the pool a has no list of servers"},
	{text: "a:\n  listen:\n  - 127.0.0.1:1\n  servers: a:1:1"},
	{text: "a:\n  listen:\n  - 127.0.0.1:1", problem: "line 1: the pool a has no servers"},
	{text: "a:\n  listen: 127.0.0.1:1\n  servers:", problem: "line 3: servers is empty"},
	{text: onePool + "a:\n  listen: 127.0.0.1:1\n  servers:\n  - a:1:1", problem: "line 5: the pool a is already in line 1"},
	{text: onePool + "b:\n  listen: 127.0.0.1:22121\n  servers:\n  - a:1:1", problem: "line 5: the pools a and b both listen on 127.0.0.1:22121"},
	{text: onePool + "b:", problem: "line 5: the pool b has no directives"},
	{text: "", problem: "the file has no pools"},
	{text: "# nothing\n", problem: "the file has no pools"},
	{text: "- a\n", problem: "line 1: the file must begin with the name of a pool"},

	// Forms of YAML.
	{text: "? a\n: listen: >-\n    127.0.0.1:1\n  servers:\n  - 127.0.0.1:6379:1\n    name # comment\n"},
	{text: strings.ReplaceAll(onePool, "\n", "\r\n")},
	{text: strings.ReplaceAll(onePool, "\n", "\r"), problem: "line 1: The line has a carriage return", verdict: strict},
	{text: "\uFEFF" + onePool},
	{text: "a:\n  listen: '127.0.0.1:1'#comment\n  servers:\n  - 127.0.0.1:6379:1 \"é\"#1\n"},
	{text: "redis: true\nredis_auth: \"\u00e9\u4e16\"#comment"},
	{text: "redis: true\nredis_auth: |#comment\n  secret"},
	{text: "a:\n\tlisten: 127.0.0.1:1\n", problem: "line 2: indent the lines with spaces"},
	{text: "a:\n  listen: 127.0.0.1:1\n   hash: md5\n", problem: "line 3: mapping values are not allowed in this context: look at the indentation"},
	{text: "a:\n  listen:\u00a0127.0.0.1:1\n  hash: md5\n", problem: "line 3: this line or the one before has a character that only looks like a space"},
	{text: "a:\n  listen: 127.0.0.1:1\n  servers: [a:1:1]\n", problem: "line 3: text that begins with [ or { must be in quotes"},
	{text: "---\n" + onePool, problem: "line 1: remove ---"},
	{text: onePool + "...\n", problem: "line 5: remove ..."},
	{text: onePool + "  redis: &x true\n", problem: "line 5: text that begins with & or *"},
	{text: onePool + "  redis: !!bool true\n", problem: "line 5: text that begins with !"},
	{text: onePool + "  redis_auth: \xe9\n  redis: true\n", problem: "line 5: the line is not in UTF-8"},
}

// whole returns a file of the table as it is read.
func whole(text string) []byte {
	name, _, _ := strings.Cut(text, ":")
	if _, known := directives[strings.ToLower(name)]; known || name == "sentinel" {
		text = onePool + "  " + strings.ReplaceAll(text, "\n", "\n  ") + "\n"
	}
	return []byte(text)
}

func TestErrorsNameTheLineAndTheCause(t *testing.T) {
	for _, f := range files {
		_, err := Read(whole(f.text))
		if f.problem == "" && err != nil || f.problem != "" && (err == nil || !strings.HasPrefix(err.Error(), f.problem)) {
			t.Errorf("%q: have %v, want %q", f.text, err, f.problem)
		}
	}
}

func TestVerdictsAreNutcrackers(t *testing.T) {
	for _, f := range files {
		good := f.problem == ""
		if f.verdict != same {
			good = !good
		}
		if nutcracker.Accepts(t, whole(f.text)) != good {
			t.Errorf("nutcracker's verdict is not the expected one: %q", f.text)
		}
	}
}

func TestNamesAreNutcrackers(t *testing.T) {
	dir := t.TempDir()
	file := fmt.Appendf(nil, `
shop:
  listen: %s
  servers:
  - 127.0.0.1:11211:1
  - 127.0.0.1:011211:1 x
  - 127.0.0.2:011211:3
  - 127.0.0.1:06379:1
  - 127.0.0.1:6379:2
  - ::1:6379:1
  - ::1:11211:1
  - /run/a:1
  - /run/a:1 /run/b
  - "127.0.0.1:6380:1 "
  - 127.0.0.1:6380:1
    folded
  - 'it''s:1:1'
  - "tab\x41:1:1"
x:
  listen: %s
  servers:
  - a:1:1
`, filepath.Join(dir, "1"), filepath.Join(dir, "2"))
	all, err := Read(file)
	if err != nil {
		t.Fatal(err)
	}
	slices.SortFunc(all, func(a, b Pool) int { return place.CompareNames(a.Name, b.Name) })
	// Nutcracker sorts pools and servers, and its statistics have them in this order.
	slices.SortFunc(all, func(a, b Pool) int { return place.CompareNames(a.Name, b.Name) })
	var want []string
	for _, p := range all {
		want = append(want, p.Name)
		slices.SortFunc(p.Servers, func(a, b place.Server) int { return place.CompareNames(a.Name, b.Name) })
		for _, s := range p.Servers {
			want = append(want, s.Name)
		}
	}
	var have []string
	for _, name := range regexp.MustCompile(`"([^"]*)": {`).FindAllSubmatch(nutcracker.Start(t, file)(), -1) {
		have = append(have, string(name[1]))
	}
	if !slices.Equal(have, want) {
		t.Errorf("nutcracker has %q\n     we have %q", have, want)
	}
}

func FuzzRead(f *testing.F) {
	for i := range files {
		f.Add(whole(files[i].text))
	}
	for i := range mistakes {
		f.Add(poolWith(mistakes[i].lines))
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		all, err := Read(file)
		var e *Error
		switch {
		case err == nil && len(all) == 0:
			t.Error("neither pools nor an error")
		case err != nil && !errors.As(err, &e):
			t.Errorf("the error has no line: %v", err)
		}
	})
}
