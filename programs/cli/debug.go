package cli

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/logx"
	"kvorum/programs/cmdline/reply"
	"kvorum/resp"
)

// Scripts from files, and the debugger of scripts. The server runs the debugger: each line that a
// person types is a request, and the reply is a list of lines to print. The line <endsession> says
// that the script has ended; the reply of EVAL follows.

const debugIntro = `Lua debugging session started, please use:
quit    -- End the session.
restart -- Restart the script in debug mode again.
help    -- Show Lua script debugging commands.

`

// eval runs the script of --eval. words are its keys and, behind a comma, its arguments.
func (p *program) eval(words []string) int {
	s := newSession(p)
	defer s.close()
	if err := s.connect(); err != nil {
		return p.fail(err)
	}
	for {
		text, err := os.ReadFile(p.script)
		if err != nil {
			return p.fail(fmt.Errorf("Can't open file '%s': %s", p.script, logx.Reason(err)))
		}
		keys := slices.Index(words, ",")
		arguments := []string(nil)
		if keys < 0 {
			keys = len(words)
		} else {
			arguments = words[keys+1:]
		}
		call := slices.Concat([]string{"EVAL", string(text), strconv.Itoa(keys)}, words[:keys], arguments)
		if p.debug == "" {
			if err := s.run(call, p.repeat); err != nil {
				return p.status(err)
			}
			return 0
		}
		p.print(debugIntro)
		if _, err := s.exchange([]string{"SCRIPT", "DEBUG", p.debug}); err != nil {
			return p.status(err)
		}
		s.armed = p.debug
		if err := s.run(call, 1); err != nil {
			return p.status(err)
		}
		if s.debugging == "" { // the script cannot be compiled
			p.print("Eval debugging session can't start:\n")
			if err := s.show(); err != nil {
				return p.status(err)
			}
			return 0
		}
		if restart := s.converse(); !restart {
			return 0
		}
		if err := s.connect(); err != nil {
			return p.fail(err)
		}
		p.print("\n")
	}
}

// appendDebug appends the lines of a reply of the debugger.
func (s *session) appendDebug(dst []byte, v *resp.Value) []byte {
	colors := strings.Contains(os.Getenv("TERM"), "xterm")
	lines := v.Elems
	if v.Type != '*' {
		lines = []resp.Value{*v}
	}
	for i := range lines {
		text := string(lines[i].Str)
		if i > 0 {
			dst = append(dst, s.style.ElemDelim...)
		}
		if lines[i].Type == '+' && strings.HasPrefix(text, "<endsession>") {
			s.debugging, s.armed, s.ended = "", "", s.debugging
			s.style.Format = reply.Standard
			continue
		}
		if lines[i].Type != '+' || !colors {
			dst = s.style.AppendRaw(dst, &lines[i])
			continue
		}
		dst = append(append(append(dst, debugColor(text)...), text...), "\x1b[0m"...)
	}
	return append(dst, s.style.Delim...)
}

// debugColor returns the colour of a line of the debugger, by the mark that it begins with.
func debugColor(line string) string {
	color, bold := 37, 0
	for _, m := range []struct {
		mark        string
		color, bold int
	}{{"<debug>", 37, 1}, {"<redis>", 32, 0}, {"<reply>", 36, 0}, {"<error>", 31, 0}, {"<hint>", 37, 1}, {"<value>", 35, 0}, {"<retval>", 35, 0}} {
		if strings.Contains(line, m.mark) {
			color, bold = m.color, m.bold
		}
	}
	if len(line) > 4 && line[3] >= '0' && line[3] <= '9' {
		switch {
		case line[1] == '>': // the line that comes next
			color, bold = 33, 0
		case line[2] == '#': // a break point
			color, bold = 37, 1
		}
	}
	return fmt.Sprintf("\x1b[%d;%d;49m", bold, color)
}

// finish prints the reply of the script whose debugging session has ended.
func (t *typist) finish() error {
	onCopy := t.ended == "yes"
	t.ended = ""
	if err := t.show(); err != nil {
		return err
	}
	if !onCopy {
		t.print("\n(Lua debugging session ended)\n\n")
		return nil
	}
	t.print("\n(Lua debugging session ended -- dataset changes rolled back)\n\n")
	return t.connect() // the process that had the copy of the data has ended, and our connection with it
}

// debugWords splits a line for the debugger: what follows eval is one argument.
func debugWords(line string) []string {
	for _, name := range []string{"eval ", "e "} {
		if code, ok := strings.CutPrefix(line, name); ok {
			return []string{strings.TrimSpace(name), code}
		}
	}
	return nil
}
