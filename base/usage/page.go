package usage

import "strings"

// Option is one option of a program.
type Option struct {
	Names  []string // spellings, the most used one first: -a, --pass
	Value  string   // what stands behind the option, in capitals; "" if nothing does
	Help   string   // a sentence without a full stop
	Common bool     // belongs to the short help
	Choice []string // the possible values, if they are few
	File   bool     // the value is the name of a file
}

// Section is a group of options.
type Section struct {
	Title   string
	Options []Option
}

// Command is a word that says what a program with several commands is to do.
type Command struct {
	Name, Args string
	Help       string    // a sentence without a full stop
	Example    string    // what follows the name in a command line that works
	Sections   []string  // titles of the options that its own help shows
	Commands   []Command // the words that may follow the name, if it is a group of commands
}

// Example is a command line that works, and what it does.
type Example struct{ Line, Does string }

// Page describes a program.
type Page struct {
	Name     string    // as it is called: kvorum cli
	Alias    string    // name of the program of Redis that it replaces; "" if there is none
	Summary  string    // a few words, lower case
	Usage    []string  // forms of the command line, without the name
	About    []string  // paragraphs for the manual page
	Text     string    // lines that the full help and the manual page show as they are
	Commands []Command // nil for a program that does one thing
	Sections []Section
	Examples []Example
	SeeAlso  []string // names of other programs' pages
}

const (
	screenColumns = 80
	nameColumns   = 26 // where the help of an option begins
)

// Help returns the common options and the examples. more is the last line: where to read the rest.
func (p *Page) Help(more string) string {
	var b strings.Builder
	p.writeUsage(&b)
	p.writeCommands(&b)
	if len(p.Commands) > 0 {
		b.WriteString("\noptions:\n")
	}
	for _, s := range p.Sections {
		for _, o := range s.Options {
			if o.Common {
				o.write(&b)
			}
		}
	}
	p.writeExamples(&b)
	b.WriteString("\n" + more + "\n")
	return b.String()
}

// Full returns all options and the examples.
func (p *Page) Full() string {
	var b strings.Builder
	p.writeUsage(&b)
	if p.Text != "" {
		b.WriteString("\n" + p.Text)
	}
	p.writeCommands(&b)
	for _, s := range p.Sections {
		b.WriteString("\n" + s.Title + ":\n")
		for _, o := range s.Options {
			o.write(&b)
		}
	}
	p.writeExamples(&b)
	return b.String()
}

func (p *Page) writeUsage(b *strings.Builder) {
	b.WriteString(wrap(p.Name+": "+p.Summary, screenColumns-1, "\n") + "\n")
	for _, u := range p.Usage {
		b.WriteString("usage: " + strings.TrimSpace(p.Name+" "+u) + "\n")
	}
}

func (p *Page) writeCommands(b *strings.Builder) {
	if len(p.Commands) == 0 {
		return
	}
	b.WriteString("\ncommands:\n")
	for _, c := range p.Commands {
		row(b, strings.TrimSpace(c.Name+" "+c.Args), c.Help)
	}
}

func (p *Page) writeExamples(b *strings.Builder) {
	b.WriteString("\nexamples:\n")
	for _, e := range p.Examples {
		b.WriteString("  " + e.Line + "\n")
	}
}

func (o *Option) write(b *strings.Builder) { row(b, o.Spelling(), o.description()) }

// description returns the help of the option, with its possible values unless the help names them all.
func (o *Option) description() string {
	for _, value := range o.Choice {
		if !strings.Contains(o.Help, value) {
			return o.Help + "; one of " + strings.Join(o.Choice, ", ")
		}
	}
	return o.Help
}

// row adds a name with its help, wrapped to the width of a screen.
func row(b *strings.Builder, name, help string) {
	name = "  " + name
	b.WriteString(name)
	column := len(name)
	if column >= nameColumns {
		b.WriteString("\n")
		column = 0
	}
	b.WriteString(strings.Repeat(" ", nameColumns-column))
	b.WriteString(wrap(help, screenColumns-1-nameColumns, "\n"+strings.Repeat(" ", nameColumns)) + "\n")
}

// Spelling returns all names of the option and its value: "-a, --pass PASSWORD".
func (o *Option) Spelling() string {
	return strings.TrimSpace(strings.Join(o.Names, ", ") + " " + o.Value)
}

// wrap breaks text into lines of at most width bytes and joins them with sep.
func wrap(text string, width int, sep string) string {
	var b strings.Builder
	column := 0
	for word := range strings.FieldsSeq(text) {
		switch {
		case column == 0:
		case column+1+len(word) > width:
			b.WriteString(sep)
			column = 0
		default:
			b.WriteByte(' ')
			column++
		}
		b.WriteString(word)
		column += len(word)
	}
	return b.String()
}
