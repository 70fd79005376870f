package cli

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"kvorum/base/quote"
	"kvorum/client"
	"kvorum/config"
	"kvorum/programs/cmdline/edit"
	"kvorum/programs/cmdline/link"
	"kvorum/programs/cmdline/reply"
)

// lines is where commands come from.
type lines interface {
	// Line returns the next line without its end. Errors: io.EOF, edit.ErrInterrupt, badInput.
	Line(prompt string) (string, error)
	// Ready returns a channel that is closed when there is input.
	Ready() <-chan struct{}
	// Rest ends the waiting of Ready.
	Rest()
}

// piped reads commands from something that is no terminal, or one that cannot edit lines.
type piped struct {
	*edit.Input
	prompt func(string) error // shows a prompt
	number int                // of the last line
}

func (p *piped) Line(prompt string) (string, error) {
	if err := p.prompt(prompt); err != nil {
		return "", err
	}
	p.number++
	if p.number == 1 && p.mayHaveMark() {
		p.Reader = bufio.NewReader(config.NewDecoder(p.Reader))
	}
	line, err := p.ReadString('\n')
	if problem := config.CheckLine(config.Unquoted(line)); problem != "" {
		return "", badInput{fmt.Errorf("standard input, line %d: %s", p.number, problem)}
	}
	if err == io.EOF && line != "" {
		err = nil
	}
	return strings.TrimSuffix(line, "\n"), err
}

// mayHaveMark spares other input the decoder, which waits for three bytes, and has a buffer that Ready does not see.
func (p *piped) mayHaveMark() bool {
	first, _ := p.Peek(1) // an error comes again with the next read
	return len(first) == 1 && first[0] >= utf8.RuneSelf
}

// badInput is the error of a line that would be misread.
type badInput struct{ error }

// interact reads commands until the input ends.
func (p *program) interact() int {
	s := newSession(p)
	defer s.close()
	if err := s.connect(); err != nil {
		fmt.Fprintln(p.errOut, err)
	}
	s.converse()
	if s.badInput {
		return 1
	}
	return 0
}

// converse executes lines until the input ends or the person leaves. restart says that the script of
// the debugger is to begin again.
func (s *session) converse() (restart bool) {
	s.typed = true
	s.interrupts = make(chan os.Signal, 1)
	signal.Notify(s.interrupts, os.Interrupt)
	t := &typist{session: s, hints: true}
	t.lines = t.open()
	t.loop()
	return t.restart
}

// typist executes lines.
type typist struct {
	*session
	lines   lines
	hints   bool
	restart bool // leave the loop to begin the script of the debugger again
}

// open chooses how lines are read. A terminal brings its preferences and its history.
func (t *typist) open() lines {
	terminal := edit.IsTerminal(t.in)
	if terminal {
		t.preferences()
	}
	if !edit.Usable(t.in) {
		shows := terminal || os.Getenv("FAKETTY_WITH_PROMPT") != ""
		return &piped{Input: edit.NewInput(t.in), prompt: func(text string) error {
			if shows {
				t.print(text)
			}
			return t.out.Flush()
		}}
	}
	c := edit.Open(t.in, t.out)
	c.Colors = os.Getenv("NO_COLOR") == "" && edit.IsTerminal(os.Stdout)
	t.style.Colors = c.Colors
	if path := dotFile("HISTFILE", ".rediscli_history"); path != "" {
		history, err := edit.LoadHistory(path)
		if err != nil {
			fmt.Fprintf(t.errOut, "no history: %s\n", err)
		}
		c.History = history
	}
	t.teach(c)
	return c
}

// dotFile returns the path of a file of the user, "" if there is none: a variable, after REDISCLI_ or else
// VALKEYCLI_, names another path, or /dev/null for none.
func dotFile(variable, name string) string {
	if path := cmp.Or(os.Getenv("REDISCLI_"+variable), os.Getenv("VALKEYCLI_"+variable)); path != "" {
		if path == os.DevNull {
			return ""
		}
		return path
	}
	home := os.Getenv("HOME")
	if home == "" {
		return ""
	}
	return filepath.Join(home, name)
}

// prompt says where the next command goes.
func (s *session) prompt() string {
	if s.conn == nil {
		return "not connected> "
	}
	if s.debugging != "" {
		return "lua debugger> "
	}
	text := s.target.Address()
	if s.target.Socket != "" {
		text = "redis " + text
	}
	if s.db != 0 {
		text += fmt.Sprintf("[%d]", s.db)
	}
	if s.inMulti {
		text += "(TX)"
	}
	if s.subscribed() {
		text += "(subscribed mode)"
	}
	return text + "> "
}

// loop executes lines until the input ends or the person leaves.
func (t *typist) loop() {
	for {
		line, err := t.lines.Line(t.prompt())
		switch {
		case errors.Is(err, edit.ErrInterrupt) && line == "" && t.subscribed(), err == io.EOF && t.subscribed() && t.style.Colors:
			t.leave()
			continue
		case errors.Is(err, edit.ErrInterrupt) && line != "":
			continue // COMPAT: cli-interrupt: Ctrl-C clears a line and does not end the program
		case errors.As(err, new(badInput)):
			fmt.Fprintln(t.errOut, err)
			t.badInput = true
			return
		case err != nil:
			return
		}
		if line = strings.TrimSuffix(line, "\r"); line != "" && !t.execute(line) {
			return
		}
		if t.subscribed() {
			t.listen()
		}
	}
}

// execute runs a line and reports whether the program goes on.
func (t *typist) execute(line string) bool {
	t.interrupted() // a Ctrl-C from before does not concern this command
	words, ok := quote.Words(line)
	if code := debugWords(line); t.debugging != "" && code != nil {
		words, ok = code, true
	}
	count := int64(1)
	if len(words) > 1 {
		if n, err := strconv.ParseInt(words[0], 10, 64); err == nil {
			if n <= 0 {
				t.print("Invalid redis-cli repeat command option value.\n")
				return true
			}
			words, count = words[1:], n
		}
	}
	if c, isConsole := t.lines.(*edit.Console); isConsole && (len(words) > 0 || !ok) {
		typed := words
		if !ok { // a quotation mark is missing, perhaps in a password
			typed = strings.Fields(line)
		}
		if err := c.History.Add(line, isSecret(typed)); err != nil {
			fmt.Fprintf(t.errOut, "the history cannot be saved: %s\n", err)
		}
	}
	if !ok {
		t.print("Invalid argument(s)\n")
		return true
	}
	if len(words) == 0 {
		return true
	}
	if strings.EqualFold(words[0], "quit") || strings.EqualFold(words[0], "exit") {
		return false
	}
	if strings.EqualFold(words[0], "peek") && len(words) == 2 && t.debugging == "" {
		t.do(func() error { return t.connectAndPeek(words[1]) })
	} else if !t.builtin(words) {
		t.do(func() error { return t.run(words, count) })
	}
	return !t.restart
}

// builtin runs the commands that the server does not see. It reports whether words are one.
func (t *typist) builtin(words []string) bool {
	name := strings.ToLower(words[0])
	switch {
	case name[0] == ':':
		t.prefer(words, "")
	case (name == "help" || name == "?") && t.debugging == "":
		t.print(t.helpText(words[1:]))
	case name == "clear" && len(words) == 1:
		t.print("\x1b[H\x1b[2J")
	case name == "connect" && len(words) == 3:
		port, err := link.ParsePort(words[2])
		if err == nil {
			t.target.Host, t.target.Port, t.target.Socket = words[1], port, ""
			err = t.connect()
		}
		t.complain(err)
	case name == "restart" && t.script != "" && t.debug != "":
		t.restart = true
	case name == "restart":
		t.print("Use 'restart' only in Lua debugging mode.\n")
	default:
		return false
	}
	return true
}

// slowMs is the duration from which on a command's time is shown.
const slowMs = 500

// do runs something on the server and reports how it ends.
func (t *typist) do(command func() error) {
	began := time.Now()
	err := command()
	if err == nil && t.ended != "" {
		err = t.finish()
	}
	if ms := time.Since(began).Milliseconds(); ms >= slowMs && t.style.Format == reply.Standard && err == nil {
		t.print(fmt.Sprintf("(%.2fs)\n", float64(ms)/1000))
	}
	if errors.Is(err, errInterrupted) {
		t.print("\n")
		t.leave()
		return
	}
	if err != nil && !errors.Is(err, errShutdown) {
		t.complain(err)
		t.close()
	}
}

func (t *typist) complain(err error) {
	if err == nil {
		return
	}
	if flushErr := t.out.Flush(); flushErr != nil {
		return // the next line of output reports it again
	}
	if !isConnectError(err) && !client.IsReply(err) && !errors.Is(err, link.ErrPort) {
		err = fmt.Errorf("Error: %s", link.Reason(err))
	}
	fmt.Fprintln(t.errOut, err)
}

// leave ends what Ctrl-C has interrupted, subscriptions included: only a new connection does that.
func (t *typist) leave() { t.complain(t.connect()) }

// listen prints messages of subscribed channels until a key is pressed.
func (t *typist) listen() {
	notice := t.style.Format != reply.Raw && (edit.IsTerminal(os.Stdout) || os.Getenv("FAKETTY") != "")
	defer t.lines.Rest()
	for t.subscribed() {
		wake := t.lines.Ready() // before the notice: from here on the terminal shows no typed characters
		if notice {
			t.print("Reading messages... (press Ctrl-C to quit or any key to type command)\r")
		}
		if err := t.out.Flush(); err != nil {
			return
		}
		select {
		case in := <-t.incoming:
			t.erase(notice)
			if in.err != nil {
				t.complain(in.err)
				t.close()
				t.subscriptions = nil
				return
			}
			t.track(&in.v) // a cluster node ends the subscriptions of a slot that it loses
			t.out.Write(t.style.Append(nil, &in.v))
		case <-t.interrupts:
			t.erase(notice)
			t.leave()
		case <-wake:
			t.erase(notice)
			if !t.interrupted() {
				return
			}
			t.leave() // Ctrl-C came first, and the key belongs to the next command
		}
	}
}

// interrupted reports whether Ctrl-C has been pressed since somebody last looked.
func (t *typist) interrupted() bool {
	select {
	case <-t.interrupts:
		return true
	default:
		return false
	}
}

// erase removes the notice that the cursor stands on.
func (t *typist) erase(notice bool) {
	if notice {
		t.print("\x1b[K")
	}
}

// preferences reads the user's file of preferences.
func (t *typist) preferences() {
	path := dotFile("RCFILE", ".redisclirc")
	if path == "" {
		return
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return // nobody has to have one
	}
	for line := range strings.Lines(string(text)) {
		if words, ok := quote.Words(line); ok && len(words) > 0 {
			t.prefer(words, ".redisclirc: ")
		}
	}
}

// printState answers :get, by which scripts for valkey-cli ask whether the connection is subscribed.
func (t *typist) printState(name, place string) {
	switch {
	case !strings.EqualFold(name, "pubsub"):
		t.print(fmt.Sprintf("%sunknown redis-cli get option '%s'\n", place, name))
	case t.subscribed():
		t.print("1\n")
	default:
		t.print("0\n")
	}
}

// prefer handles a command that begins with a colon. place stands before its messages.
func (t *typist) prefer(words []string, place string) {
	if strings.EqualFold(words[0], ":get") && len(words) > 1 {
		t.printState(words[1], place)
		return
	}
	if !strings.EqualFold(words[0], ":set") || len(words) < 2 {
		t.print(fmt.Sprintf("%sunknown redis-cli internal command '%s'\n", place, words[0]))
		return
	}
	switch strings.ToLower(words[1]) {
	case "hints":
		t.hints = true
	case "nohints":
		t.hints = false
	default:
		t.print(fmt.Sprintf("%sunknown redis-cli preference '%s'\n", place, words[1]))
	}
}
