package reference

import (
	"flag"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var flagUpdate = flag.Bool("update", false, "rewrite the generated blocks of docs/reference")

const root = "../../"

// read returns a file of the repository.
func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(root + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// checkBlock fails if a generated block of a page differs from want. With -update it rewrites the block instead.
func checkBlock(t *testing.T, page, block, want string) {
	t.Helper()
	begin, end := "<!-- generated: "+block+" -->\n", "<!-- end -->\n"
	before, rest, _ := strings.Cut(read(t, page), begin)
	have, after, found := strings.Cut(rest, end)
	if !found {
		t.Fatalf("%s has no generated block %q", page, block)
	}
	want = "\n" + strings.TrimSpace(want) + "\n\n"
	if have == want {
		return
	}
	if !*flagUpdate {
		t.Errorf("the block %q of %s is stale: run `make reference`", block, page)
		return
	}
	if err := os.WriteFile(root+page, []byte(before+begin+want+end+after), 0o644); err != nil {
		t.Fatal(err)
	}
}

// checkDescribed fails unless the tables in one section of a page have exactly the given names in their first column.
func checkDescribed(t *testing.T, page, heading string, names []string) {
	t.Helper()
	_, section, _ := strings.Cut(read(t, page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var described []string
	for _, cell := range captures(`(?m)^\| ([^|]+)\|`, section) {
		described = append(described, captures("`([^`]+)`", cell)...)
	}
	for _, name := range names {
		if !slices.Contains(described, name) {
			t.Errorf("%s: describe %s in the section %q", page, name, heading)
		}
	}
	for _, name := range described {
		if !slices.Contains(names, name) {
			t.Errorf("%s: the section %q describes %s, which the code does not have", page, heading, name)
		}
	}
}

// captures returns the first group of each match, without duplicates.
func captures(pattern, text string) (list []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		if !slices.Contains(list, match[1]) {
			list = append(list, match[1])
		}
	}
	return list
}

// header returns the first two lines of a table.
func header(titles ...string) string {
	return row(titles...) + strings.Repeat("|---", len(titles)) + "|\n"
}

// row returns a line of a table.
func row(cells ...string) string {
	line := "|"
	for _, cell := range cells {
		line += " " + strings.ReplaceAll(cell, "|", `\|`) + " |"
	}
	return line + "\n"
}

// code returns words in backticks, separated by commas.
func code(words ...string) string {
	if len(words) == 0 {
		return ""
	}
	return "`" + strings.Join(words, "`, `") + "`"
}
