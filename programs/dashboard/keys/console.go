package keys

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvorum/admin/reach"
	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/base/quote"
	"kvorum/client"
	"kvorum/command"
	"kvorum/command/all"
	"kvorum/config"
	"kvorum/programs/cmdline/reply"
	"kvorum/resp"
)

var commands = sync.OnceValue(func() *command.Table {
	table, _ := command.NewTable(all.Families()...) // every server makes the same table
	return table
})

// keysOf returns the name of a command with its subcommand, and its keys as far as kvorum knows the command.
func keysOf(words []string) (name string, keys []string) {
	args := make([][]byte, len(words))
	for i, w := range words {
		args[i] = []byte(w)
	}
	spec := commands().Find(args)
	if spec == nil {
		return strings.ToLower(words[0]), nil
	}
	if spec.ArityOK(len(args)) {
		refs, _ := spec.AppendKeys(args, nil) // the server will say what is wrong with the request
		for _, ref := range refs {
			keys = append(keys, words[ref.Arg])
		}
	}
	return spec.FullName(), keys
}

var (
	// ofConnection lists commands whose effect would end with the line, since each line has a connection of its own.
	ofConnection = []string{
		"multi", "exec", "discard", "watch", "unwatch", "select", "auth", "hello", "reset", "quit", "asking", "readonly", "readwrite", "monitor",
		"subscribe", "psubscribe", "ssubscribe", "sync", "psync", "replconf", "client|reply", "client|tracking", "client|setname", "script|debug",
	}
	// ofDatabase lists commands without keys that apply to the selected database.
	ofDatabase = []string{"flushdb", "dbsize", "keys", "scan", "randomkey"}
	// once lists commands without keys that go to one master, not to each.
	once = []string{"publish", "spublish", "eval", "evalsha", "eval_ro", "evalsha_ro", "fcall", "fcall_ro"}
)

// Line is a line of the console.
type Line struct {
	Text      string `json:"text"`
	Node      string `json:"node"`      // "" for the deployment
	Confirmed bool   `json:"confirmed"` // the person knows that the command is grave
}

// ForLog returns the name of the command and its keys, or the names of the settings that it changes. The other arguments may be passwords or private data.
func (l Line) ForLog() string {
	words, _ := quote.Words(l.Text)
	if len(words) == 0 {
		return ""
	}
	name, keys := keysOf(words)
	for i := 2; name == "config|set" && i < len(words); i += 2 {
		if _, known := config.Lookup(strings.ToLower(words[i])); known || i == 2 { // another word may be a part of a password whose quotes are missing
			keys = append(keys, words[i])
		}
	}
	return text.Line(text.Head(strings.Join(append([]string{name}, keys...), " "), 500))
}

// Answer is the reply of one server.
type Answer struct {
	Node   string `json:"node"`
	Text   string `json:"text"`
	Failed bool   `json:"failed,omitempty"`
}

// answersBytesMax bounds the text of all replies to one line.
const answersBytesMax = 1 << 20

// consoleTimes is how many bytes of memory a reply may take for each byte of its text that is shown. Short elements take more
// memory than text.
const consoleTimes = 6

// consoleWaitMax is how long a command may block or run. The person can stop waiting earlier, which closes the connection.
const consoleWaitMax = time.Hour

// Run sends a line to one node; or else to the master of its keys, or to all masters if it has no keys.
func (s Store) Run(ctx context.Context, l Line) ([]Answer, error) {
	words, ok := quote.Words(l.Text)
	if !ok || len(words) == 0 {
		return nil, text.Say("error.quotes")
	}
	if strings.EqualFold(words[0], "help") {
		return help(words[1:])
	}
	name, keys := keysOf(words)
	shown := strings.ToUpper(strings.ReplaceAll(name, "|", " "))
	if slices.Contains(ofConnection, name) {
		return nil, text.Say("error.connection", shown)
	}
	addresses, err := s.receivers(ctx, l.Node, name, words, keys)
	if err != nil {
		return nil, err
	}
	if isGrave(words) && !l.Confirmed {
		if name == "flushdb" {
			shown += " (db" + strconv.Itoa(s.Database) + ")"
		}
		question := "ask.grave"
		if name == "keys" {
			question = "ask.slow"
		}
		return nil, text.Say(question, shown, strings.Join(addresses, ", "))
	}
	spec := commands().Lookup([]byte(words[0]))
	awaitsKeys, awaitsReplicas := spec != nil && spec.MayBlock, name == "wait" || name == "waitaof"
	mayWait := awaitsKeys || awaitsReplicas || len(addresses) == 1 // else a silent server would hold back the replies of the others
	answers, errs := make([]Answer, len(addresses)), make([]error, len(addresses))
	reach.Each(len(addresses), func(i int) {
		answers[i].Node = addresses[i]
		errs[i] = s.at(ctx, addresses[i], func(c *reach.Conn, asking bool) error {
			if mayWait {
				c.SetTimeout(consoleWaitMax)
			}
			limit := answersBytesMax / len(addresses)
			v, err := keyConn{Conn: c, asking: asking}.skim(reach.Budget{Total: consoleTimes * limit, Head: 2 * limit}, words...)
			cut := errors.Is(err, reach.ErrTooLarge)
			answers[i] = Answer{Node: c.Address, Text: replyText(&v, name, limit, cut), Failed: v.IsError()}
			if cut {
				return nil
			}
			if l.Node != "" && client.IsReply(err, "MOVED ", "ASK ") {
				return nil // the person wants this node's reply
			}
			return unanswered(err)
		})
		if errs[i] != nil && !answers[i].Failed {
			answers[i].Text, answers[i].Failed = text.Line(errs[i].Error()), true
		}
	})
	if client.IsReply(errs[0], "NOAUTH") {
		return nil, errs[0]
	}
	return answers, nil
}

func (s Store) receivers(ctx context.Context, node, name string, words, keys []string) (addresses []string, err error) {
	if node != "" {
		if s.Overview.Node(node) == nil {
			return nil, text.Say("error.node", node)
		}
		return []string{node}, nil
	}
	known := commands().Lookup([]byte(words[0])) != nil
	if len(keys) > 0 || slices.Contains(once, name) || !known { // the commands of modules have keys, and a cluster redirects them
		address, err := s.place(append(keys, "")[0], "")
		return []string{address}, err
	}
	if err := s.Overview.CheckComplete(); err != nil {
		return nil, err
	}
	for _, g := range s.Overview.DistinctGroups() {
		addresses = append(addresses, g.Master)
	}
	if addresses == nil {
		return nil, text.Say("error.nobody")
	}
	if name == "flushall" || name == "flushdb" {
		if unknown := s.Overview.Unknown(); len(unknown) > 0 {
			return nil, text.Say("error.where.unknown", unknown[0])
		}
	}
	if slices.Contains(ofDatabase, name) {
		if proxy, err := s.remappingProxy(ctx); proxy != "" || err != nil {
			return []string{proxy}, err
		}
	}
	return addresses, nil
}

// remappingProxy returns the proxy through which the console reads keys, if its pool has a redis_db; otherwise "". Database 0 of such a
// proxy is not database 0 of the masters.
func (s Store) remappingProxy(ctx context.Context) (string, error) {
	address, _ := s.place("", "") // after an error the console reads no keys
	if n := s.Overview.Node(address); s.Database != 0 || n == nil || n.Role != survey.Proxy {
		return "", nil
	}
	c, err := s.dial(ctx, address)
	if err != nil {
		return "", err
	}
	defer c.Close()
	switch _, err := c.Do("SELECT", "1"); {
	case client.IsReply(err, oneDatabase):
		return address, nil
	case client.IsReply(err) && !client.IsReply(err, "NOAUTH"): // a backend's refusal, which a pool with redis_db does not ask for
		return "", nil
	default:
		return "", err
	}
}

// replyText returns a reply as the command-line client prints it. cut says that v is only the beginning of the reply.
func replyText(v *resp.Value, name string, limit int, cut bool) string {
	style := reply.Style{Format: reply.Standard}
	shown := ""
	switch {
	case v.Type == 0:
	case v.Type == '$' && slices.Contains([]string{"info", "client|list", "client|info", "cluster|info", "cluster|nodes", "latency|doctor", "memory|doctor", "lolwut"}, name):
		shown = strings.ReplaceAll(string(v.Str), "\r\n", "\n")
	default:
		shown = string(style.Append(nil, v))
	}
	if len(shown) > limit || cut {
		shown = strings.TrimRight(text.Head(shown, limit), "\n") + "\n…"
	}
	return text.Lines(strings.TrimRight(shown, "\n"))
}

const (
	sampleTime     = 2 * time.Second
	sampleLinesMax = 20_000  // lines that are read from each master: MONITOR slows a server down, so a busy one is watched for a moment only
	sampleBytesMax = 2 << 20 // names of keys that are kept for each master
)

// Hot returns the keys with the most requests in a short sample of all masters. Their Size is the number of requests in a second.
func (s Store) Hot(ctx context.Context) ([]Found, error) {
	groups := s.Overview.Holders()
	found, errs := make([][]Found, len(groups)), make([]error, len(groups))
	reach.Each(len(groups), func(i int) { found[i], errs[i] = s.sample(ctx, groups[i].Name, groups[i].Master) })
	return largest(slices.Concat(found...)), cmp.Or(errs...)
}

func (s Store) sample(ctx context.Context, group, address string) (found []Found, err error) {
	c, err := reach.Dial(ctx, address, s.Login)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if _, err := c.Do("MONITOR"); err != nil {
		return nil, err
	}
	began, counts := time.Now(), map[string]int64{}
	kept := 0
	for lines := 0; lines < sampleLinesMax && kept < sampleBytesMax && time.Since(began) < sampleTime; lines++ {
		c.SetTimeout(sampleTime - time.Since(began))
		v, err := c.Read(reach.Budget{Total: sampleBytesMax})
		if silence, ok := errors.AsType[*reach.Silence](err); ok && (silence.TimedOut || lines > 0) || errors.Is(err, reach.ErrTooLarge) {
			break
		}
		if err != nil {
			return nil, err
		}
		for _, key := range monitoredKeys(string(v.Str), s.Database) {
			key = strings.Clone(text.Head(key, nameBytesMax))
			if counts[key] == 0 {
				kept += len(key)
			}
			counts[key]++
		}
	}
	seconds := time.Since(began).Seconds()
	for key, count := range counts {
		found = append(found, Found{Name: text.Escape(key), Group: group, Size: max(int64(float64(count)/seconds), 1)})
	}
	return largest(found), nil
}

// monitoredKeys returns the keys of a line of MONITOR, if it is about a database: TIME [DATABASE CLIENT] "WORD"...
func monitoredKeys(line string, database int) []string {
	head, rest, _ := strings.Cut(line, `] "`)
	words, _ := quote.Words(`"` + rest)
	if len(words) == 0 || !strings.Contains(head, " ["+strconv.Itoa(database)+" ") {
		return nil
	}
	_, keys := keysOf(words)
	return keys
}
