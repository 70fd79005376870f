package datadriven

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// pollEvery is the pause between two tries of a block with the option until.
const pollEvery = 2 * time.Millisecond

// target is what a script runs against: an Exec or a server.
type target interface {
	// do sends args, or nothing if args is nil, and returns the bytes of at least the given
	// number of replies.
	do(conn string, proto int, args [][]byte, replies int) ([]byte, error)
}

type execTarget struct{ exec Exec }

func (e execTarget) do(conn string, proto int, args [][]byte, _ int) ([]byte, error) {
	return e.exec(conn, proto, args), nil
}

// helped is a server with a helper.
type helped struct {
	*server
	help Helper
}

func (h helped) do(conn string, proto int, args [][]byte, replies int) ([]byte, error) {
	reply, err := h.server.do(conn, proto, args, replies)
	if err != nil || args == nil {
		return reply, err
	}
	return h.help(conn, proto, args, reply), nil
}

// fault is one difference between a reply and the script, with the line in the script.
type fault struct {
	line int
	text string
}

// got is the replies to a block: their lines, and for each line the command that caused it.
type got struct {
	lines []string
	from  []*cmd
}

// run runs every block and returns the differences.
func (s *script) run(tg target) []fault {
	return s.each(tg, func(b *block, g got) []fault {
		if d := b.diff(g); d != nil {
			return []fault{*d}
		}
		return nil
	})
}

// runSlow is run for a target that may take seconds for a command. A TTL may be lower than in the script, and an idle time higher,
// by the time that the script has taken.
func (s *script) runSlow(tg target) []fault {
	began := time.Now()
	return s.each(tg, func(b *block, g got) []fault {
		for i := range min(len(g.lines), len(b.want)) {
			if hasAged(g.from[i].args, g.lines[i], b.want[i], time.Since(began)) {
				g.lines[i] = b.want[i]
			}
		}
		if d := b.diff(g); d != nil {
			return []fault{*d}
		}
		return nil
	})
}

// hasAged reports whether the time that has passed explains why a line of the reply to a command is not the expected one.
func hasAged(args [][]byte, have, want string, passed time.Duration) bool {
	now, errNow := strconv.Atoi(strings.TrimPrefix(have, ":"))
	then, errThen := strconv.Atoi(strings.TrimPrefix(want, ":"))
	if len(args) < 2 || errNow != nil || errThen != nil || now < 0 || then < 0 {
		return false
	}
	seconds := int(passed/time.Second) + 1
	switch strings.ToLower(string(args[0])) {
	case "ttl", "httl":
		return now < then && then-now <= seconds
	case "object":
		return strings.EqualFold(string(args[1]), "idletime") && now > then && now-then <= seconds
	}
	return false
}

// runExcept is run for a server with known differences. It compares command by command, so that a reply which may differ
// hides no other one.
func (s *script) runExcept(tg target, known []difference) []fault {
	return s.each(tg, func(b *block, g got) (faults []fault) {
		at, end := 0, 0 // in b.want and in g.lines
		for i := range b.cmds {
			c, begin := &b.cmds[i], end
			for end < len(g.from) && g.from[end] == c {
				end++
			}
			one := *b
			one.cmds, one.wantLine = b.cmds[i:i+1], b.wantLine+at
			one.want = b.want[at:]
			if i < len(b.cmds)-1 {
				one.want = one.want[:linesOf(one.want, b.replies)]
			}
			at += len(one.want)
			have := got{g.lines[begin:end], g.from[begin:end]}
			if d := one.diff(have); d != nil && !one.excused(have, known) {
				faults = append(faults, *d)
			}
		}
		return faults
	})
}

// linesOf returns how many of the expected lines belong to the first replies. A regexp must begin with the type of its reply.
func linesOf(want []string, replies int) int {
	at := 0
	for ; replies > 0 && at < len(want); replies-- {
		head := want[at]
		if isRegexp(head) {
			head = strings.TrimPrefix(head[1:len(head)-1], `\`)
		}
		at++
		count, _ := strconv.Atoi(head[min(1, len(head)):]) // 0 if it is a regexp
		switch {
		case head == "" || count < 0:
		case strings.ContainsAny(head[:1], "$=!"):
			at++
		case strings.ContainsAny(head[:1], "*~>"):
			replies += count
		case head[0] == '%':
			replies += 2 * count
		case head[0] == '|':
			replies += 2*count + 1
		}
	}
	return min(at, len(want))
}

// rewrite replaces the expected lines by the replies. A regexp of a match block stays if it
// matches the reply. A block with until must reach its expected reply.
func (s *script) rewrite(tg target) []fault {
	return s.each(tg, func(b *block, g got) []fault {
		if b.until > 0 {
			if d := b.diff(g); d != nil {
				return []fault{*d}
			}
			return nil
		}
		lines := slices.Clone(g.lines)
		var faults []fault
		for i, w := range b.want {
			if !b.match || !isRegexp(w) {
				continue
			}
			if m, _ := lineMatcher(w, true); i >= len(lines) || !m(lines[i]) {
				faults = append(faults, fault{b.wantLine + i, fmt.Sprintf("%s matches no longer; change it by hand\n%s", w, strings.Join(g.lines, "\n"))})
				continue
			}
			lines[i] = w
		}
		b.want, b.hasSep = lines, true
		return faults
	})
}

// each runs the blocks in order and passes their replies to check. If the target fails the script
// ends: later blocks would only fail in the same way.
func (s *script) each(tg target, check func(*block, got) []fault) []fault {
	var out []fault
	for _, p := range s.parts {
		if p.block == nil {
			continue
		}
		g, f := p.block.exec(tg)
		if f != nil {
			return append(out, *f)
		}
		if !p.block.skip {
			out = append(out, check(p.block, g)...)
		}
	}
	return out
}

// exec runs a block, with until as often as needed, and returns the last replies.
func (b *block) exec(tg target) (got, *fault) {
	deadline := time.Now().Add(b.until)
	for {
		g, f := b.once(tg)
		if f != nil || b.until == 0 || b.diff(g) == nil || time.Now().After(deadline) {
			return g, f
		}
		time.Sleep(pollEvery)
	}
}

func (b *block) once(tg target) (got, *fault) {
	var g got
	for i := range b.cmds {
		c := &b.cmds[i]
		raw, err := tg.do(b.conn, b.proto, c.args, b.replies)
		if err != nil {
			return g, &fault{c.line, fmt.Sprintf("%s: %v", c.text, err)}
		}
		count := 0
		for ; len(raw) > 0; count++ {
			n, rest, err := decode(raw)
			if err != nil {
				return g, &fault{c.line, fmt.Sprintf("%s: %v in %s", c.text, err, escape(raw))}
			}
			if b.sort {
				n.sortKids(b.pairs)
			}
			g.lines = n.appendLines(g.lines)
			raw = rest
		}
		if count != b.replies {
			return g, &fault{c.line, fmt.Sprintf("%s: %d replies, want %d", c.text, count, b.replies)}
		}
		for len(g.from) < len(g.lines) {
			g.from = append(g.from, c)
		}
	}
	if b.match {
		for i, l := range g.lines {
			g.lines[i] = hideSlash(l)
		}
	}
	return g, nil
}

// diff compares replies with the expected lines; nil if they are equal.
func (b *block) diff(g got) *fault {
	for i := range max(len(g.lines), len(b.want)) {
		switch {
		case i >= len(b.want):
			return &fault{g.from[i].line, fmt.Sprintf("%s: unexpected reply line\n have %s", g.from[i].text, g.lines[i])}
		case i >= len(g.lines):
			return &fault{b.wantLine + i, fmt.Sprintf("%s: the replies end early\n want %s", b.cmds[len(b.cmds)-1].text, b.want[i])}
		}
		if m, err := lineMatcher(b.want[i], b.match); err != nil || !m(g.lines[i]) {
			return &fault{b.wantLine + i, fmt.Sprintf("%s (line %d)\n have %s\n want %s", g.from[i].text, g.from[i].line, g.lines[i], b.want[i])}
		}
	}
	return nil
}

// isRegexp reports whether a line of a match block has the form /regexp/.
func isRegexp(line string) bool {
	return len(line) >= 2 && line[0] == '/' && line[len(line)-1] == '/'
}

// hideSlash escapes a literal line of a match block that would look like a regexp.
func hideSlash(line string) string {
	if isRegexp(line) {
		return `\x2f` + line[1:]
	}
	return line
}

// lineMatcher returns a function that compares a reply line with one expected line.
func lineMatcher(want string, match bool) (func(string) bool, error) {
	if !match || !isRegexp(want) {
		return func(have string) bool { return have == want }, nil
	}
	re, err := regexp.Compile(`\A(?:` + want[1:len(want)-1] + `)\z`)
	if err != nil {
		return nil, err
	}
	return re.MatchString, nil
}
