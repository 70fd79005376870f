package lint

import (
	"fmt"
	"go/ast"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"strings"
)

var (
	pageLink    = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	pageHeading = regexp.MustCompile(`(?m)^#+ (.+)$`)
	pageCode    = regexp.MustCompile("(?s)```.*?```")
	// A path in backticks that names a file or a directory of the repository: `engine/call.go`, `data/ds/table`.
	pagePath = regexp.MustCompile("`([a-z]+(?:/[a-z0-9_.-]+)+)`")
	// What a comment or a message says of a page: docs/design/memory-and-collector.md, docs/ops/sentinel.md.
	pageMention = regexp.MustCompile(`\bdocs/(?:design|ops|reference)/[a-zA-Z0-9_.-]*[a-zA-Z0-9]`)
)

// CheckPages checks the pages (*.md) of the root and of docs/: each link to a file of the repository leads there, to a
// heading too, and each path in backticks exists. Pages that comments and strings of the code mention must exist as well.
func CheckPages(root fs.FS, t *Tree) []Finding {
	var out []Finding
	for name, text := range t.Texts {
		text = pageCode.ReplaceAllString(text, "")
		for _, m := range pageLink.FindAllStringSubmatch(text, -1) {
			if msg := badLink(root, t, name, m[1]); msg != "" {
				out = append(out, Finding{name, "page", msg})
			}
		}
		for _, m := range pagePath.FindAllStringSubmatch(text, -1) {
			first, _, _ := strings.Cut(m[1], "/") // dist and bin have what the last make has left
			if first != "dist" && first != "bin" && isRepositoryPath(root, first, m[1]) && !exists(root, m[1]) {
				out = append(out, Finding{name, "page", fmt.Sprintf("`%s` does not exist", m[1])})
			}
		}
	}
	for _, p := range t.Packages {
		for _, f := range p.Files {
			t.texts(f, func(pos, text string) {
				for _, page := range pageMention.FindAllString(text, -1) {
					if !exists(root, page) {
						out = append(out, Finding{pos, "page", page + " does not exist"})
					}
				}
			})
		}
	}
	return sorted(out)
}

// texts calls fn with each line of each comment, and with each string of a file that is not a test.
func (t *Tree) texts(f *File, fn func(pos, text string)) {
	t.commentLines(f, fn)
	if f.Test {
		return
	}
	ast.Inspect(f.AST, func(n ast.Node) bool {
		if s, ok := n.(*ast.BasicLit); ok && s.Kind == token.STRING {
			fn(t.pos(s.Pos()), s.Value)
		}
		return true
	})
}

// isRepositoryPath reports whether a word with slashes in it means a file or a directory of the repository: it begins with
// the name of a directory, or ends like a Go file.
func isRepositoryPath(root fs.FS, first, name string) bool {
	return strings.HasSuffix(name, ".go") || exists(root, first)
}

func exists(root fs.FS, name string) bool {
	_, err := fs.Stat(root, name)
	return err == nil
}

// badLink returns what is wrong with a link on a page, or "".
func badLink(root fs.FS, t *Tree, page, link string) string {
	if strings.Contains(link, "://") {
		return ""
	}
	file, heading, _ := strings.Cut(link, "#")
	target := page
	if file != "" {
		target = path.Join(path.Dir(page), file)
	}
	if !exists(root, target) {
		return fmt.Sprintf("the link %s leads nowhere", link)
	}
	text, isPage := t.Texts[target]
	if heading == "" || !isPage {
		return ""
	}
	for _, m := range pageHeading.FindAllStringSubmatch(pageCode.ReplaceAllString(text, ""), -1) {
		if anchor(m[1]) == heading {
			return ""
		}
	}
	return fmt.Sprintf("%s has no heading for the link %s", target, link)
}

// anchor returns the name by which links refer to a heading.
func anchor(heading string) string {
	var b strings.Builder
	for _, r := range strings.ToLower(heading) {
		switch {
		case r == ' ':
			b.WriteByte('-')
		case r == '-' || r == '_' || r >= '0' && r <= '9' || r >= 'a' && r <= 'z' || r > 127:
			b.WriteRune(r)
		}
	}
	return b.String()
}
