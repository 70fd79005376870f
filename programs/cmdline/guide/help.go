package guide

import "strings"

// The marks of terminals in help texts.
const (
	bold   = "\x1b[1m"
	gray   = "\x1b[90m"
	yellow = "\x1b[33m"
	plain  = "\x1b[0m"
)

// Help returns the help for commands that begin with the given words, or for the group that is named
// @GROUP, in the layout of redis-cli.
func (g *Guide) Help(words []string) string {
	var b strings.Builder
	group, isGroup := strings.CutPrefix(words[0], "@")
	for i := range g.commands {
		c := &g.commands[i]
		switch {
		case isGroup && strings.EqualFold(group, c.Group):
			c.writeHelp(&b, false)
		case !isGroup && c.beginsWith(words):
			c.writeHelp(&b, true)
		}
	}
	b.WriteString("\r\n")
	return b.String()
}

func (c *Command) beginsWith(words []string) bool {
	if len(words) > len(c.Words) {
		return false
	}
	for i, w := range words {
		if !strings.EqualFold(w, c.Words[i]) {
			return false
		}
	}
	return true
}

func (c *Command) writeHelp(b *strings.Builder, withGroup bool) {
	b.WriteString("\r\n  " + bold + c.Name + plain + " " + gray + c.Syntax() + plain + "\r\n")
	b.WriteString("  " + yellow + "summary:" + plain + " " + c.Summary + "\r\n")
	if c.Since != "" {
		b.WriteString("  " + yellow + "since:" + plain + " " + c.Since + "\r\n")
	}
	if withGroup {
		b.WriteString("  " + yellow + "group:" + plain + " " + c.Group + "\r\n")
	}
}
