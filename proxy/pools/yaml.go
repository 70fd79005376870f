package pools

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"kvorum/config"
)

// entry is a pool as text.
type entry struct {
	name     string
	line     int
	settings []setting
	// listProblem says why nutcracker refuses the form of the lists; nil if it accepts them.
	listProblem *Error
}

// setting is a directive with one value. A list gives a setting for each of its elements.
type setting struct {
	name    string
	value   string
	line    int  // line of the value
	further bool // the value is an element of a list, and not the first one
}

// parse returns the pools of a file that has passed config.Decode. Of YAML it allows only what
// nutcracker does: text in all its forms, and indented lists and mappings. Besides, the directives in lists
// may have the form [a, b].
func parse(text []byte) ([]entry, error) {
	lines := strings.Split(string(text), "\n")
	for i, line := range lines {
		if problem := config.CheckLine(line); problem != "" {
			return nil, &Error{i + 1, problem}
		}
		if !utf8.ValidString(line) {
			return nil, &Error{i + 1, "the line is not in UTF-8: save the file with this encoding"}
		}
		if mark, _, _ := strings.Cut(strings.ReplaceAll(line, "\t", " "), " "); mark == "---" || mark == "..." {
			return nil, &Error{i + 1, "remove " + mark + ", since the file is a single document"}
		}
	}
	root, err := load(lines)
	if err != nil {
		return nil, err
	}
	if err := checkForms(root, false); err != nil {
		return nil, err
	}
	if root.Kind != yaml.MappingNode {
		return nil, &Error{root.Line, "the file must begin with the name of a pool and a colon, like alpha:"}
	}
	entries := make([]entry, 0, len(root.Content)/2)
	for ; len(root.Content) > 0; root.Content = root.Content[2:] {
		name, body := root.Content[0], root.Content[1]
		if err := checkText(name, "the name of the pool"); err != nil {
			return nil, err
		}
		if body.Kind != yaml.MappingNode {
			return nil, &Error{name.Line, fmt.Sprintf("the pool %s has no directives: write them in the lines below it, indented", name.Value)}
		}
		e := entry{name: name.Value, line: name.Line}
		if err := e.readSettings(body); err != nil {
			return nil, err
		}
		entries = append(entries, e)
	}
	return entries, nil
}

// load returns the root of the document.
func load(lines []string) (*yaml.Node, error) {
	for {
		var doc yaml.Node
		err := yaml.Load([]byte(strings.Join(lines, "\n")), &doc)
		if err == nil {
			return doc.Content[0], nil
		}
		var e *yaml.LoadError
		if !errors.As(err, &e) {
			return nil, &Error{0, err.Error()}
		}
		if !separateComment(lines, e) {
			return nil, syntaxError(lines, e)
		}
	}
}

// separateComment adds a space before the comment that the library refuses because it follows a quote
// at once. Nutcracker accepts such a comment. The result is false if the error is another one.
func separateComment(lines []string, e *yaml.LoadError) bool {
	if e.Message != "found a comment without preceding whitespace" || e.Mark.Line > len(lines) {
		return false
	}
	line, at := []rune(lines[e.Mark.Line-1]), e.Mark.Column-1
	if at >= len(line) || line[at] != '#' {
		return false
	}
	lines[e.Mark.Line-1] = string(slices.Insert(line, at, ' '))
	return true
}

// readSettings reads the directives of a pool. Nutcracker wants exactly one list in each pool, which may belong to any
// directive.
func (e *entry) readSettings(body *yaml.Node) error {
	count := 0       // number of lists
	var stray *Error // about a list whose directive takes one value
	for ; len(body.Content) > 0; body.Content = body.Content[2:] {
		name, value := body.Content[0], body.Content[1]
		if err := checkText(name, "the name of the directive"); err != nil {
			return err
		}
		values := []*yaml.Node{value}
		if value.Kind == yaml.SequenceNode {
			count, values = count+1, value.Content
			if len(values) == 0 {
				return &Error{value.Line, name.Value + " is empty: write a value, or remove the line"}
			}
			if value.Style&yaml.FlowStyle != 0 {
				e.listProblem = &Error{value.Line, flowProblem}
			}
			if _, known := directives[name.Value]; known && !slices.Contains(lists, name.Value) {
				stray = &Error{value.Line, fmt.Sprintf("%s takes one value: only %s can be lists", name.Value, strings.Join(lists, ", "))}
			}
		}
		for i, v := range values {
			if err := checkText(v, name.Value); err != nil {
				return err
			}
			e.settings = append(e.settings, setting{name.Value, v.Value, v.Line, i > 0 && slices.Contains(lists, name.Value)})
		}
	}
	if count > 1 && stray != nil {
		return stray
	}
	if count == 0 {
		e.listProblem = &Error{e.line, fmt.Sprintf("the pool %s has no list of servers: add servers: and below it lines like - 127.0.0.1:6379:1", e.name)}
	}
	return nil
}

// checkText returns an error unless a node is text. What says what the text is for.
func checkText(n *yaml.Node, what string) error {
	switch {
	case n.Kind == yaml.MappingNode && what == "cache_prefixes":
		return &Error{n.Line, what + `: a prefix that ends with a colon must be in quotes, as in "product:"`}
	case n.Kind == yaml.MappingNode && what == "prefix_limits":
		return &Error{n.Line, what + `: a line whose prefix ends with a colon must be in quotes, as in "cart: requests_per_second=5000"`}
	case n.Kind != yaml.ScalarNode:
		return &Error{n.Line, what + " must be a single text: look at the indentation"}
	case n.Value == "":
		return &Error{n.Line, what + " is empty: write a value, or remove the line"}
	}
	return nil
}

const flowProblem = "text that begins with [ or { must be in quotes, and a list must have a line with - for each element"

// checkForms returns an error if a part of the file has a form that nutcracker does not read. isList says that the node
// is the value of a directive in lists, and may have the form [a, b].
func checkForms(n *yaml.Node, isList bool) error {
	switch {
	case n.Style&yaml.FlowStyle != 0 && (!isList || n.Kind != yaml.SequenceNode):
		return &Error{n.Line, flowProblem}
	case n.Kind == yaml.AliasNode || n.Anchor != "":
		return &Error{n.Line, "text that begins with & or * must be in quotes"}
	case n.Style&yaml.TaggedStyle != 0 || n.Tag == "!":
		return &Error{n.Line, "text that begins with ! must be in quotes"}
	}
	for i, child := range n.Content {
		isList := n.Kind == yaml.MappingNode && i%2 == 1 && slices.Contains(lists, n.Content[i-1].Value)
		if err := checkForms(child, isList); err != nil {
			return err
		}
	}
	return nil
}

// syntaxError returns what the library says of a file, with the most likely cause.
func syntaxError(lines []string, e *yaml.LoadError) error {
	if e.Stage == yaml.ConstructorStage { // there is no document
		return &Error{0, "the file has no pools"}
	}
	line := min(e.Mark.Line, len(lines))
	near := lines[max(0, line-2):line] // the line and the one before
	foreign := func(c rune) bool { return c >= utf8.RuneSelf && unicode.IsSpace(c) }
	for _, text := range near {
		indent := text[:len(text)-len(strings.TrimLeft(text, " \t"))]
		if strings.Contains(indent, "\t") {
			return &Error{line, "indent the lines with spaces, not with tabs"}
		}
		if strings.ContainsFunc(text, foreign) {
			return &Error{line, "this line or the one before has a character that only looks like a space, as text from web pages does: type the spaces again"}
		}
	}
	if text := lines[max(0, line-1)]; strings.Contains(text, " @") || strings.Contains(text, "[@") {
		return &Error{line, `text that begins with @ must be in quotes, as in "@dangerous"`}
	}
	if text := lines[max(0, line-1)]; strings.Contains(text, "]:") {
		return &Error{line, `an address with brackets must be in quotes, as in "[::1]:26379"`}
	}
	return &Error{line, e.Message + ": look at the indentation and the quotes of this line and the one before"}
}
