package pages

import (
	"os"
	"regexp"
	"slices"
	"testing"
)

var trailingComment = regexp.MustCompile(`(?m) +# .*$`)

// commandsOf returns the blocks of a page without their comments, which a translation changes. With a heading, it returns only the
// blocks below that.
func commandsOf(t *testing.T, page, heading string) (texts []string) {
	t.Helper()
	text, err := os.ReadFile("../../" + page)
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range blocksOf(string(text)) {
		if heading == "" || b.heading == heading {
			texts = append(texts, trailingComment.ReplaceAllString(b.text, ""))
		}
	}
	if len(texts) == 0 {
		t.Fatalf("%s has no block below the heading %q", page, heading)
	}
	return texts
}

// The blocks of the READMEs that TestBlocksOfPages does not run are copies of blocks that are run.
func TestCopiesOfBlocks(t *testing.T) {
	have := commandsOf(t, "README.md", "Production on three hosts")
	want := commandsOf(t, "docs/ops/production.md", "Install")
	if !slices.Equal(have, want) {
		t.Errorf("README.md differs from the installation that test/production runs:\nhave %q\nwant %q", have, want)
	}

	have = commandsOf(t, "README.zh-CN.md", "")
	want = slices.Concat(commandsOf(t, "README.md", ""), commandsOf(t, "docs/ops/tutorial.md", ""))
	if !slices.Equal(have, want) {
		t.Errorf("README.zh-CN.md differs from README.md and the tutorial:\nhave %q\nwant %q", have, want)
	}
}
