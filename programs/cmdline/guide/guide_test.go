package guide

import (
	"slices"
	"strings"
	"testing"

	"kvorum/resp"
)

// Hints are what is left of the syntax. The expected ones are those of redis-cli 7.2.
func TestHintsShowWhatIsLeft(t *testing.T) {
	g := Own()
	for line, want := range map[string]string{
		"":                        "",
		"nonsense ":               "",
		"GET ":                    "key",
		"get abc ":                "",
		"DECRBY xyz ":             "decrement",
		"XRANGE k 4 2 COUNT":      "[COUNT count]",
		"XRANGE k 4 2 COUNT ":     "count",
		"CONFIG SET param val ":   "[parameter value ...]",
		"ZRANDMEMBER k 3 ":        "[WITHSCORES]",
		"ZRANDMEMBER k cnt ":      "",
		"MGET k k ":               "[key ...]",
		"SCAN 2 COUNT ":           "count [MATCH pattern] [TYPE type]",
		"BLMOVE a b LEFT ":        "LEFT|RIGHT timeout",
		"SET k v EX 23 ":          "[NX|XX|IFEQ ifeq-value|IFNE ifne-value|IFDEQ ifdeq-digest|IFDNE ifdne-digest] [GET]",
		"SET k v FOOBAR ":         "",
		"ZADD key ":               "[NX|XX] [GT|LT] [CH] [INCR] score member [score member ...]",
		"ZADD key 0 ":             "member [score member ...]",
		"GEORADIUS k 1 2 3 M ANY": "[WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC|DESC] [STORE key|STOREDIST key]",
		`GET "open`:               "",
	} {
		if have := g.Hint(line); have != want {
			t.Errorf("%q: hint %q, want %q", line, have, want)
		}
	}
}

// While a word is typed, the hint is what redis-cli 7.0.15 shows: the word counts.
func TestHintsCountTheWordThatIsTyped(t *testing.T) {
	g := Own()
	for line, want := range map[string]string{
		"se": "", "GET": "key", "GET foo": "", "GET foo ": "", "CONFIG SET a": "value [parameter value ...]", "LPUSH k": "element [element ...]",
		"hset k f": "value [field value ...]", "hset k f v": "[field value ...]", "ZADD k 1": "member [score member ...]",
		"XRANGE k 4 2 COU": "[COUNT count]", `GET "open`: "",
	} {
		if have := g.HintTyping(line); have != want {
			t.Errorf("%q: hint %q, want %q", line, have, want)
		}
	}
}

func TestNextNamesOptionsAndKeys(t *testing.T) {
	g := Own()
	for _, c := range []struct {
		line, options string
		key           bool
	}{
		{"SET ", "", true},
		{"SET k v E", "EX EXAT", false},
		{"SET k v EX ", "", false},
		{"SET k v EX 3 ", "GET IFDEQ IFDNE IFEQ IFNE NX XX", false},
		{"MGET a ", "", true},
		{"ZADD k ", "CH GT INCR LT NX XX", false},
		{"BLMOVE a b ", "LEFT RIGHT", false},
		{"SORT k BY x ", "ALPHA ASC DESC GET LIMIT STORE", false},
		{"nonsense ", "", false},
	} {
		options, key := g.Next(c.line)
		if have := strings.Join(options, " "); have != c.options || key != c.key {
			t.Errorf("%q: %q %v, want %q %v", c.line, have, key, c.options, c.key)
		}
	}
}

// A server describes its commands in RESP2 or RESP3; both give the same table.
func TestReadTakesBothProtocols(t *testing.T) {
	docs := "$6\r\nconfig\r\n*4\r\n$7\r\nsummary\r\n$1\r\nx\r\n$11\r\nsubcommands\r\n" +
		"*2\r\n$10\r\nconfig|get\r\n*4\r\n$5\r\ngroup\r\n$6\r\nserver\r\n$9\r\narguments\r\n" +
		"*1\r\n*6\r\n$4\r\nname\r\n$1\r\np\r\n$4\r\ntype\r\n$6\r\nstring\r\n$5\r\nflags\r\n*1\r\n+multiple\r\n"
	for _, wire := range []string{"*2\r\n" + docs, "%1\r\n" + docs} {
		v, err := resp.NewReplyReader(strings.NewReader(wire)).Read()
		if err != nil {
			t.Fatal(err)
		}
		g, ok := Read(&v)
		if !ok || !slices.Equal(g.Names("conf"), []string{"CONFIG", "CONFIG GET"}) || g.Hint("config get ") != "p [p ...]" {
			t.Errorf("%q: %+v", wire, g)
		}
	}
	if _, ok := Read(&resp.Value{Type: '-'}); ok {
		t.Error("an error reply is taken for a table")
	}
}

func TestHelpFindsCommandsAndGroups(t *testing.T) {
	g := Own()
	if text := g.Help([]string{"config", "get"}); !strings.Contains(text, "CONFIG GET") || strings.Contains(text, "CONFIG SET") {
		t.Errorf("help config get: %q", text)
	}
	if text := g.Help([]string{"@hyperloglog"}); strings.Count(text, "summary:") != len(g.Names("PF")) {
		t.Errorf("help @hyperloglog: %q", text)
	}
	if groups := g.Groups("@s"); !slices.Contains(groups, "@string") || !slices.IsSorted(groups) {
		t.Errorf("groups %q", groups)
	}
}
