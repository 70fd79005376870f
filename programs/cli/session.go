package cli

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/client"
	"kvorum/programs/cmdline/link"
	"kvorum/programs/cmdline/reply"
	"kvorum/resp"
)

// session is the connection to a server, with what the server remembers of it.
type session struct {
	*program
	conn       *client.Conn
	incoming   chan incoming  // replies of conn
	gone       chan struct{}  // closed when nobody reads incoming any more
	interrupts chan os.Signal // Ctrl-C; nil unless a person types commands
	typed      bool           // commands come from lines, not from the command line
	badInput   bool           // a line was refused, and the rest not read

	db            int // selected database
	wanted        int // database to select as soon as the server allows it
	proto3        bool
	inMulti       bool
	dbBefore      int                   // database when MULTI was called
	subscriptions map[subscription]bool // as the server has confirmed them
	asking        bool                  // the next command goes to a node that is importing its slot
	help          helper

	// The debugger of scripts: "", yes (a copy of the data) or sync (the data themselves).
	armed     string // the next EVAL starts a session
	debugging string // mode of the session
	ended     string // mode of the session that has ended; the reply of its EVAL comes next
}

// incoming is a reply, or the reason why there will be no more.
type incoming struct {
	v   resp.Value
	err error
}

var (
	errInterrupted = errors.New("interrupted")
	errShutdown    = errors.New("the server has shut down as requested")
)

// errReply is an error reply that ends the program.
type errReply string

func (e errReply) Error() string { return string(e) }

func isConnectError(err error) bool {
	var e *client.ConnectError
	return errors.As(err, &e)
}

func newSession(p *program) *session { return &session{program: p, wanted: p.target.DB} }

// connect replaces the connection. After an error of the login it is open nevertheless.
func (s *session) connect() error {
	s.close()
	s.inMulti, s.subscriptions, s.db = false, nil, 0
	s.armed, s.debugging, s.ended = "", "", ""
	s.target.DB = s.wanted
	conn, err := s.target.Dial()
	if conn == nil {
		return err
	}
	var refused *link.LoginError
	switch {
	case err == nil, errors.As(err, &refused) && refused.Command == "CLIENT SETNAME":
		s.db, s.proto3 = s.wanted, s.target.Proto == 3
	case errors.As(err, &refused) && refused.Command == "HELLO 3":
		s.db, s.proto3 = s.wanted, false
		if s.target.ProtoTry {
			err = nil // an old server: the output is the same, only less precise
		}
	}
	s.conn, s.incoming, s.gone = conn, make(chan incoming), make(chan struct{})
	go receive(conn, s.incoming, s.gone)
	return err
}

// receive hands the replies of a connection over until nobody wants them. After an error it hands
// over the error again and again.
func receive(conn *client.Conn, out chan<- incoming, gone <-chan struct{}) {
	var in incoming
	for {
		if in.err == nil {
			in.v, in.err = conn.Read()
		}
		select {
		case out <- in:
		case <-gone:
			return
		}
	}
}

// close ends the connection, if there is one.
func (s *session) close() {
	if s.conn != nil {
		close(s.gone)
		_ = s.conn.Close() // nothing is under way that could fail
		s.conn = nil
	}
}

// read waits for the next reply, a push or Ctrl-C.
func (s *session) read() (resp.Value, error) {
	if err := s.out.Flush(); err != nil {
		return resp.Value{}, err
	}
	select {
	case in := <-s.incoming:
		return in.v, in.err
	case <-s.interrupts:
		return resp.Value{}, errInterrupted
	}
}

// revive connects if there is no connection, or if it has broken since the last command.
// COMPAT: cli-reconnect: the person who types does not have to type the command again.
func (s *session) revive() error {
	for s.conn != nil {
		select {
		case in := <-s.incoming:
			if in.err != nil {
				s.close()
			} else if s.pushes {
				s.out.Write(s.style.AppendPush(nil, &in.v))
			}
			continue
		default:
			return nil
		}
	}
	return s.connect()
}

// run sends a command as often as count says, for ever if count is negative, and prints the replies.
// In a cluster it follows redirections.
func (s *session) run(words []string, count int64) error {
	if err := s.revive(); err != nil {
		if s.conn == nil {
			return err
		}
		fmt.Fprintln(s.errOut, err)
	}
	if s.armed != "" && strings.EqualFold(words[0], "eval") {
		s.debugging = s.armed
		s.style.Format = reply.Raw
	}
	for count != 0 {
		v, err := s.follow(words)
		if err != nil {
			return err
		}
		if v.IsError() && s.errors && !s.typed {
			return errReply(v.Str)
		}
		s.out.Write(s.format(words, &v))
		if strings.EqualFold(words[0], "monitor") && !v.IsError() {
			return s.watch()
		}
		s.remember(words, &v)
		count--
		if count != 0 && s.interval > 0 {
			if err := s.rest(s.interval); err != nil {
				return err
			}
		}
	}
	return nil
}

// hopsMax is the number of redirections in a row after which a command is given up.
const hopsMax = 16

// follow sends a command and returns its reply; in a cluster it follows redirections.
func (s *session) follow(words []string) (resp.Value, error) {
	for hops := 0; ; hops++ {
		v, err := s.call(words)
		if err != nil || !s.cluster || !v.IsError() || !s.redirect(string(v.Str)) {
			return v, err
		}
		if hops == hopsMax {
			return v, errReply("too many redirections: " + string(v.Str))
		}
		if err := s.connect(); err != nil {
			return v, err
		}
	}
}

// rest waits between two repetitions.
func (s *session) rest(d time.Duration) error {
	if err := s.out.Flush(); err != nil {
		return err
	}
	select {
	case <-time.After(d):
		return nil
	case <-s.interrupts:
		return errInterrupted
	}
}

// call sends a command and returns its reply. Messages that arrive before the reply are printed.
func (s *session) call(words []string) (resp.Value, error) {
	if s.asking {
		s.asking = false
		if v, err := s.exchange([]string{"ASKING"}); err != nil || v.IsError() {
			return v, err
		}
	}
	v, err := s.exchange(words)
	if err != nil && strings.EqualFold(words[0], "shutdown") && !errors.Is(err, errInterrupted) {
		s.close()
		return v, errShutdown
	}
	return v, err
}

func (s *session) exchange(words []string) (resp.Value, error) {
	request := resp.AppendCommandStrings(nil, words...)
	if s.conn.Send(request) != nil { // the connection has broken since revive, and the server has not got the whole command
		if err := s.connect(); s.conn == nil {
			return resp.Value{}, err
		}
		if err := s.conn.Send(request); err != nil {
			return resp.Value{}, err
		}
	}
	confirmations := s.confirmations(words)
	for {
		v, err := s.read()
		if err != nil {
			return v, err
		}
		subscribed := s.subscribed()
		if subscribed || confirmations > 0 {
			s.track(&v)
		}
		switch {
		case confirmations > 0 && s.isMessage(&v) && strings.EqualFold(string(v.Elems[0].Str), words[0]):
			confirmations--
			if confirmations == 0 {
				return v, nil
			}
			s.out.Write(s.style.Append(nil, &v))
		case subscribed && (v.Type == '>' || s.isMessage(&v)), confirmations > 0 && v.Type == '>':
			s.out.Write(s.style.Append(nil, &v))
		case v.Type == '>':
			if s.pushes {
				s.out.Write(s.style.AppendPush(nil, &v))
			}
		default:
			return v, nil
		}
	}
}

// subscription is a channel, a pattern or a shard channel, with the command that ends it.
type subscription struct{ endedBy, name string }

// endedBy maps the commands that subscribe, and their confirmations, to those that unsubscribe.
var endedBy = map[string]string{"subscribe": "unsubscribe", "psubscribe": "punsubscribe", "ssubscribe": "sunsubscribe"}

func (s *session) subscribed() bool { return len(s.subscriptions) > 0 }

// track notes a confirmation. Its count does not tell whether subscriptions are left: shard channels are counted apart.
func (s *session) track(v *resp.Value) {
	if !s.isMessage(v) {
		return
	}
	kind, name := string(v.Elems[0].Str), string(v.Elems[1].Str)
	if endedBy[kind] == "" {
		delete(s.subscriptions, subscription{kind, name})
		return
	}
	if s.subscriptions == nil {
		s.subscriptions = map[subscription]bool{}
	}
	s.subscriptions[subscription{endedBy[kind], name}] = true
}

// confirmations returns how many messages confirm a command: one per channel that it names or ends, and at least one.
func (s *session) confirmations(words []string) int {
	switch command := strings.ToLower(words[0]); command {
	case "subscribe", "psubscribe", "ssubscribe", "unsubscribe", "punsubscribe", "sunsubscribe":
		if len(words) > 1 {
			return len(words) - 1
		}
		ended := 0
		for sub := range s.subscriptions {
			if sub.endedBy == command {
				ended++
			}
		}
		return max(1, ended)
	}
	return 0
}

// isMessage reports whether a reply belongs to subscriptions: a message or a confirmation. RESP2 does
// not mark them.
func (s *session) isMessage(v *resp.Value) bool {
	if v.Type != '>' && (v.Type != '*' || s.proto3) || len(v.Elems) < 3 || v.Elems[0].Type != '$' {
		return false
	}
	kind := string(v.Elems[0].Str)
	return strings.HasSuffix(kind, "message") || strings.HasSuffix(kind, "subscribe")
}

// redirect reads MOVED and ASK errors and changes the server accordingly.
func (s *session) redirect(text string) bool {
	f := strings.Fields(text)
	if len(f) < 3 || f[0] != "MOVED" && f[0] != "ASK" {
		return false
	}
	i := strings.LastIndexByte(f[2], ':')
	port, err := strconv.Atoi(f[2][i+1:])
	if i < 0 || err != nil {
		return false
	}
	if i > 0 {
		s.target.Host = strings.Trim(f[2][:i], "[]") // an empty host means that of the server that answered
	}
	s.target.Port = port
	s.asking = f[0] == "ASK"
	notice := fmt.Sprintf("-> Redirected to slot [%s] located at %s:%d\n", f[1], s.target.Host, port)
	if s.typed {
		s.print(notice)
	} else if s.verbose {
		fmt.Fprint(s.errOut, notice)
	}
	return true
}

// format returns a reply as text. Replies that are texts for people are shown as they are.
func (s *session) format(words []string, v *resp.Value) []byte {
	if s.debugging != "" {
		return s.appendDebug(nil, v)
	}
	if isProse(words) {
		return s.style.AppendRaw(nil, v)
	}
	return s.style.Append(nil, v)
}

// proseCommands reply texts with line ends. "" stands for the command itself, whatever follows it.
var proseCommands = map[string][]string{
	"info": {""}, "lolwut": {""}, "debug": {"htstats", "htstats-key", "client-eviction"},
	"memory": {"malloc-stats", "doctor"}, "cluster": {"nodes", "info"}, "client": {"list", "info"},
	"latency": {"graph", "doctor"}, "proxy": {"info"},
}

func isProse(words []string) bool {
	subs := proseCommands[strings.ToLower(words[0])]
	return len(subs) > 0 && (subs[0] == "" || len(words) > 1 && slices.Contains(subs, strings.ToLower(words[1])))
}

// remember keeps track of what a command has changed in the server's memory of the connection.
func (s *session) remember(words []string, v *resp.Value) {
	ok, alone := !v.IsError(), len(words) == 1
	switch strings.ToLower(words[0]) {
	case "select":
		if n, err := strconv.Atoi(words[len(words)-1]); ok && err == nil && len(words) == 2 {
			s.db, s.wanted = n, n
		}
	case "auth":
		if ok {
			s.loggedIn(words[1:])
		}
	case "script":
		if len(words) == 3 && strings.EqualFold(words[1], "debug") {
			s.armed = strings.ToLower(words[2])
			if !ok || s.armed == "no" {
				s.armed = ""
			}
		}
	case "hello":
		if ok {
			s.proto3 = v.Type == '%'
		}
	case "multi":
		if ok && alone {
			s.inMulti, s.dbBefore = true, s.db
		}
	case "exec", "discard":
		if s.inMulti && alone {
			s.inMulti = false
			if !ok || v.Null || strings.EqualFold(words[0], "discard") {
				s.db, s.wanted = s.dbBefore, s.dbBefore
			}
		}
	case "reset":
		if ok && alone {
			s.inMulti, s.subscriptions, s.proto3, s.db, s.wanted = false, nil, false, 0, 0
		}
	}
}

// watch prints everything that the server sends until the connection breaks or Ctrl-C.
func (s *session) watch() error {
	for {
		if err := s.show(); err != nil {
			return err
		}
	}
}

// show waits for a message and prints it.
func (s *session) show() error {
	v, err := s.read()
	if err == nil {
		s.out.Write(s.style.Append(nil, &v))
	}
	return err
}

// loggedIn keeps the words behind a successful AUTH for the next connection, and selects the database
// that the server has refused before.
func (s *session) loggedIn(words []string) {
	s.target.Login, s.target.User, s.target.Password = true, "", words[len(words)-1]
	if len(words) == 2 {
		s.target.User = words[0]
	}
	if s.db == s.wanted {
		return
	}
	db := strconv.Itoa(s.wanted)
	if v, err := s.exchange([]string{"SELECT", db}); err == nil && !v.IsError() {
		s.db = s.wanted
	}
}
