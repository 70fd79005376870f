package lint

import (
	"fmt"
	"go/ast"
	"go/token"
	"regexp"
	"strings"
)

var (
	// A mark counts only at the start of a comment line, so that a text may mention it.
	markLine = regexp.MustCompile(`^(TODO|FIXME|XXX|HACK)\b`)
	todoLine = regexp.MustCompile(`^TODO\([a-z0-9][a-z0-9/_-]*\): \S+`)

	// The mark of a deviation from Redis counts anywhere in a comment.
	compatMark = regexp.MustCompile(`\bCOMPAT:`)
	compatLine = regexp.MustCompile(`\bCOMPAT: ([a-z0-9][a-z0-9-]*):( |$)`)
	compatItem = regexp.MustCompile("(?m)^[-|] `([a-z0-9][a-z0-9-]*)`")
)

// CheckComments checks that every TODO has a topic, that there are no other marks of unfinished
// work, and that every deviation from Redis (the mark COMPAT, a colon, a key, a colon, and the
// difference) has a list item "- `key` …" or a table row "| `key` …" in COMPAT.md. A key is made of
// lower-case words with hyphens; several comments may have the same key. Lines //go:build are comments, too.
func CheckComments(t *Tree) []Finding {
	keys, out := compatKeys(t.Texts["COMPAT.md"])
	for _, p := range t.Packages {
		for _, f := range p.Files {
			t.commentLines(f, func(pos, line string) {
				if msg := commentFault(line, keys); msg != "" {
					out = append(out, Finding{pos, "comment", msg})
				}
			})
		}
	}
	return sorted(out)
}

func commentFault(line string, keys map[string]bool) string {
	if markLine.MatchString(line) && !todoLine.MatchString(line) {
		return "write TODO(topic): what, when it matters; or do it now"
	}
	if tags, ok := strings.CutPrefix(line, "go:build "); ok && strings.Contains(tags, "race") != strings.Contains(tags, "memdebug") {
		return "the build tags race and memdebug must choose the same files: make test-all runs only the tests with the race detector"
	}
	if !compatMark.MatchString(line) {
		return ""
	}
	m := compatLine.FindStringSubmatch(line)
	if m == nil {
		return "write COMPAT: key: what differs and why (the key in lower case, with hyphens)"
	}
	if !keys[m[1]] {
		return fmt.Sprintf("COMPAT.md has no line \"- `%s` …\"", m[1])
	}
	return ""
}

// compatKeys returns the keys in COMPAT.md, and findings about the file itself.
func compatKeys(text string) (map[string]bool, []Finding) {
	keys := map[string]bool{}
	var out []Finding
	for _, m := range compatItem.FindAllStringSubmatch(text, -1) {
		if keys[m[1]] {
			out = append(out, Finding{"COMPAT.md", "comment", fmt.Sprintf("key `%s` stands twice", m[1])})
		}
		keys[m[1]] = true
	}
	return keys, out
}

// commentLines calls fn with each line of each comment, without the comment marks and blanks at
// both ends.
func (t *Tree) commentLines(f *File, fn func(pos, line string)) {
	for _, g := range f.AST.Comments {
		for _, c := range g.List {
			start := t.Fset.Position(c.Pos())
			for i, line := range strings.Split(commentText(c), "\n") {
				fn(fmt.Sprintf("%s:%d", start.Filename, start.Line+i), strings.Trim(line, " \t*"))
			}
		}
	}
}

func commentText(c *ast.Comment) string {
	if s, ok := strings.CutPrefix(c.Text, "//"); ok {
		return s
	}
	return strings.TrimSuffix(strings.TrimPrefix(c.Text, "/*"), "*/")
}

// Pin is a function that the compiler must be able to inline: its doc comment has the line
// //kvorum:inline.
type Pin struct {
	File string // relative path
	Line int    // line of the func keyword
	Name string // Recv.Name or Name
	Body bool   // false if the function is written in assembly
}

// pinMark is the text of a comment line that makes a pin.
const pinMark = "//kvorum:inline"

// Pins returns the pinned functions in the order of the files. A pin that is not in the doc
// comment of a function has no effect and is returned as a finding.
func Pins(t *Tree) (pins []Pin, stray []Finding) {
	for _, p := range t.Packages {
		for _, f := range p.Files {
			pinned := map[token.Pos]bool{}
			for _, d := range f.AST.Decls {
				fn, ok := d.(*ast.FuncDecl)
				if !ok || fn.Doc == nil {
					continue
				}
				for _, c := range fn.Doc.List {
					if strings.TrimSpace(c.Text) == pinMark {
						pinned[c.Pos()] = true
						pins = append(pins, Pin{f.Path, t.Fset.Position(fn.Pos()).Line, funcName(fn), fn.Body != nil})
					}
				}
			}
			for _, g := range f.AST.Comments {
				for _, c := range g.List {
					if strings.TrimSpace(c.Text) == pinMark && !pinned[c.Pos()] {
						stray = append(stray, Finding{t.pos(c.Pos()), "inline", "the pin is not in the doc comment of a function"})
					}
				}
			}
		}
	}
	return pins, sorted(stray)
}
