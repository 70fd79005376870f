package cli

import (
	"strings"
	"time"
	"unicode/utf8"

	"kvorum/command"
	"kvorum/programs/cli/tool"
	"kvorum/programs/cmdline/edit"
	"kvorum/programs/cmdline/guide"
	"kvorum/resp"
)

// helper knows the commands of the server. The table is asked for when it is first needed, so that
// the prompt appears at once.
type helper struct {
	table *guide.Guide
	from  string // address of the server that described its commands
}

// guide returns the commands of the server, or ours if it does not describe them.
func (s *session) guide() *guide.Guide {
	h := &s.help
	if h.table != nil && (s.conn == nil || h.from == s.target.Address()) {
		return h.table
	}
	h.table = nil
	if s.conn != nil && !s.subscribed() && !s.inMulti {
		h.from = s.target.Address()
		if v, err := s.exchange([]string{"COMMAND", "DOCS"}); err == nil && !v.IsError() {
			if table, ok := guide.Read(&v); ok {
				h.table = table
			}
		}
	}
	if h.table == nil {
		h.table = guide.Own()
	}
	return h.table
}

// helpText returns the help for a command or a group, or for the program if there are no words.
func (s *session) helpText(words []string) string {
	if len(words) == 0 {
		return "redis-cli " + command.RedisVersion + generalHelp
	}
	return s.guide().Help(words)
}

const generalHelp = `
To get help about Redis commands type:
      "help @<group>" to get a list of commands in <group>
      "help <command>" for help on <command>
      "help <tab>" to get a list of possible help topics
      "quit" to exit

To set redis-cli preferences:
      ":set hints" enable online hints
      ":set nohints" disable online hints
Set your preferences in ~/.redisclirc
`

// teach lets a console know the commands.
func (t *typist) teach(c *edit.Console) {
	c.Hint = func(line string) string {
		if !t.hints {
			return ""
		}
		hint := t.guide().HintTyping(line)
		if hint != "" && !strings.HasSuffix(line, " ") {
			hint = " " + hint
		}
		return hint
	}
	c.Known = func(line string) (int, bool) {
		words := strings.Fields(line)
		if len(words) == 0 {
			return 0, false // the prompt does not wait for the server's commands
		}
		found := t.guide().Find(words)
		if found == nil {
			return 0, false
		}
		start := len(line) - len(strings.TrimLeft(line, " "))
		return min(len(line), start+len(found.Name)), true
	}
	c.Complete = t.complete
}

// complete returns the words that may stand in place of the end of a line: names of commands, options
// and keys.
func (t *typist) complete(line string) (from int, words []string) {
	table := t.guide()
	if len(line) >= 5 && strings.EqualFold(line[:5], "help ") {
		from = len(line) - len(strings.TrimLeft(line[5:], " "))
		return from, append(table.Groups(line[from:]), table.Names(line[from:])...)
	}
	if names := table.Names(line); len(names) > 0 {
		return 0, names
	}
	from = strings.LastIndexByte(line, ' ') + 1
	options, isKey := table.Next(line)
	if isKey {
		options = append(options, t.keys(line[from:])...)
	}
	return from, options
}

// keyCalls is the number of SCAN calls that completion makes at most, and keyCount the keys that each
// looks at: together some milliseconds of the server's time.
const (
	keyCalls = 20
	keyCount = "500"
	keyMax   = 100
)

// keyTimeout is how long completion waits for another node of a cluster.
const keyTimeout = time.Second

// keys returns some keys that begin with prefix. In a cluster all masters are asked.
func (t *typist) keys(prefix string) (found []string) {
	if t.conn == nil || t.inMulti || t.subscribed() {
		return nil
	}
	pattern := strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(prefix) + "*"
	if t.cluster {
		all := tool.Tool{Target: t.target, Cluster: true}
		all.Target.Timeout = keyTimeout
		if nodes, err := all.Nodes(); err == nil { // else the node of the connection has some keys, too
			for _, n := range nodes {
				n.Conn.SetTimeout(keyTimeout)
				found = append(found, someKeys(pattern, func(words []string) (resp.Value, error) { return n.Conn.Do(words...) })...)
				_ = n.Conn.Close() // all replies have been read
			}
			return found
		}
	}
	return someKeys(pattern, t.exchange)
}

// someKeys returns keys of one server that match.
func someKeys(pattern string, ask func(words []string) (resp.Value, error)) (found []string) {
	cursor := "0"
	for range keyCalls {
		v, err := ask([]string{"SCAN", cursor, "MATCH", pattern, "COUNT", keyCount})
		if err != nil || len(v.Elems) != 2 {
			break
		}
		for _, k := range v.Elems[1].Elems {
			if key := string(k.Str); isPlain(key) {
				found = append(found, key)
			}
		}
		if cursor = string(v.Elems[0].Str); cursor == "0" || len(found) >= keyMax {
			break
		}
	}
	return found
}

// isPlain reports whether a key can be typed as it is.
func isPlain(key string) bool {
	return key != "" && !strings.ContainsFunc(key, func(r rune) bool { return r <= ' ' || r == '"' || r == '\'' || r == utf8.RuneError })
}
