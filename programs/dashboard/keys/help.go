package keys

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"kvorum/admin/text"
	"kvorum/programs/cmdline/guide"
)

// Help and completion come from kvorum's own command table, so what a person is typing is never sent to a server.

var commandGuide = sync.OnceValue(guide.Own)

// Completion helps with a line of the console that is being typed.
type Completion struct {
	Syntax  string   `json:"syntax,omitempty"` // the command with its arguments, if the line names one
	Summary string   `json:"summary,omitempty"`
	Options []string `json:"options,omitempty"` // what the last word of the line may become
}

// Complete returns the help for an unfinished line.
func Complete(line string) (c Completion) {
	g := commandGuide()
	if first, rest, found := strings.Cut(line, " "); found && strings.EqualFold(first, "help") {
		line = rest
		c.Options = g.Groups(line)
	}
	words := strings.Fields(line)
	if len(words) == 0 {
		return c
	}
	if command := g.Find(words); command != nil {
		c.Syntax, c.Summary = strings.TrimSpace(command.Name+" "+command.Syntax()), command.Summary
	}
	typed, prefix := len(words)-1, strings.Join(words, " ") // typed words come before the one that is completed
	if strings.HasSuffix(line, " ") {
		typed, prefix = len(words), prefix+" "
	}
	for _, name := range g.Names(prefix) {
		c.Options = append(c.Options, strings.Fields(name)[typed])
	}
	if typed > 0 {
		options, _ := g.Next(line) // names of keys are not completed
		c.Options = append(c.Options, options...)
	}
	c.Options = slices.Compact(c.Options)
	return c
}

// help answers HELP, HELP COMMAND and HELP @GROUP.
func help(words []string) ([]Answer, error) {
	g := commandGuide()
	if len(words) == 0 {
		return []Answer{{Text: "HELP <command>\nHELP " + strings.Join(g.Groups(""), " | ")}}, nil
	}
	topic := strings.ToUpper(strings.Join(words, " "))
	var b strings.Builder
	for _, name := range g.Names("") {
		c := g.Find(strings.Fields(name))
		if name == topic || strings.HasPrefix(name, topic+" ") || strings.EqualFold("@"+c.Group, topic) {
			fmt.Fprintf(&b, "%s\n  %s\n", strings.TrimSpace(name+" "+c.Syntax()), c.Summary)
		}
	}
	if b.Len() == 0 {
		return nil, text.Say("error.help", topic)
	}
	return []Answer{{Text: strings.TrimSpace(b.String())}}, nil
}
