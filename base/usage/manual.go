package usage

import "strings"

// Manual returns the manual page of the program, section 1, in the language of man (roff).
func (p *Page) Manual(version string) string {
	title := strings.ReplaceAll(p.Name, " ", "-")
	var b strings.Builder
	b.WriteString(".TH \"" + strings.ToUpper(title) + "\" 1 \"\" \"kvorum " + version + "\" \"kvorum\"\n")
	b.WriteString(".SH NAME\n" + roff(title) + " \\- " + roff(p.Summary) + "\n.SH SYNOPSIS\n")
	for _, u := range p.Usage {
		b.WriteString(".B " + roff(p.Name) + "\n" + roff(u) + "\n.br\n")
	}
	b.WriteString(".SH DESCRIPTION\n")
	if p.Alias != "" {
		b.WriteString("Started under the name\n.BR " + roff(p.Alias) + ",\nthe program is the same.\n")
	}
	for _, text := range p.About {
		b.WriteString(".PP\n" + roff(text) + "\n")
	}
	if p.Text != "" {
		b.WriteString(".PP\n.nf\n")
		for line := range strings.Lines(p.Text) {
			b.WriteString(roff(line))
		}
		b.WriteString(".fi\n")
	}
	if len(p.Commands) > 0 {
		b.WriteString(".SH COMMANDS\n")
	}
	for _, c := range p.Commands {
		b.WriteString(".TP\n.B " + roff(strings.TrimSpace(c.Name+" "+c.Args)) + "\n" + roff(c.Help) + ".\n")
	}
	for _, s := range p.Sections {
		b.WriteString(".SH " + strings.ToUpper(roff(s.Title)) + "\n")
		for _, o := range s.Options {
			b.WriteString(".TP\n.B " + roff(o.Spelling()) + "\n" + roff(o.description()) + ".\n")
		}
	}
	if len(p.Examples) > 0 {
		b.WriteString(".SH EXAMPLES\n")
	}
	for _, e := range p.Examples {
		b.WriteString(".TP\n.B " + roff(e.Line) + "\n" + roff(e.Does) + ".\n")
	}
	if len(p.SeeAlso) > 0 {
		b.WriteString(".SH SEE ALSO\n")
		for i, name := range p.SeeAlso {
			if i > 0 {
				b.WriteString(",\n")
			}
			b.WriteString(".BR " + roff(name) + " (1)")
		}
		b.WriteString("\n")
	}
	return b.String()
}

// roff escapes a text: backslashes, hyphens that must stay hyphens, and lines that would begin with
// a command.
func roff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`).Replace(text)
	if strings.HasPrefix(text, ".") || strings.HasPrefix(text, "'") {
		text = `\&` + text
	}
	return text
}
