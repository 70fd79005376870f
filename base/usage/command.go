package usage

import (
	"slices"
	"strings"
)

// Of returns the description of one command of the program, such as "site", "promote". It is nil if there is no such command.
func (p *Page) Of(words ...string) *Page {
	command := Command{Commands: p.Commands}
	for _, word := range words {
		at := slices.IndexFunc(command.Commands, func(c Command) bool { return c.Name == word })
		if at < 0 {
			return nil
		}
		command = command.Commands[at]
	}

	name := p.Name + " " + strings.Join(words, " ")
	page := &Page{
		Name: name, Summary: command.Help, Usage: []string{command.Args}, Commands: command.Commands,
		Examples: []Example{{Line: strings.TrimSpace(name + " " + command.Example)}},
	}
	for _, s := range p.Sections {
		if slices.Contains(command.Sections, s.Title) {
			page.Sections = append(page.Sections, s)
		}
	}
	return page
}

// CommandHelp returns the help of one command of the program, or "" if there is no such command.
func (p *Page) CommandHelp(words ...string) string {
	page := p.Of(words...)
	if page == nil || len(words) == 0 {
		return ""
	}
	return page.Full() + "\nAll commands and options: " + strings.Replace(p.Name, " ", " help ", 1) + "\n"
}

// IsHelp reports whether a word asks for help.
func IsHelp(word string) bool { return word == "--help" || word == "-h" }
