package pages

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/need"
)

// block is a block of code of a page.
type block struct {
	heading  string // the last one above the block
	line     int    // number of the block's first line in the page
	language string // "" for configurations and output
	text     string
	output   bool // the block begins where one with commands ends, and shows what they print
}

// blocksOf returns the blocks of a page.
func blocksOf(page string) (list []block) {
	heading, inside, last := "", false, ""
	indent := 0
	for i, line := range strings.Split(page, "\n") {
		trimmed := strings.TrimSpace(line)
		switch fence := strings.HasPrefix(trimmed, "```"); {
		case fence && !inside:
			inside, indent = true, len(line)-len(strings.TrimLeft(line, " "))
			output := last == "```" && trimmed == "```" && list[len(list)-1].language != ""
			list = append(list, block{heading: heading, line: i + 2, language: trimmed[3:], output: output})
		case fence:
			inside = false
		case inside:
			list[len(list)-1].text += line[min(indent, len(line)-len(strings.TrimLeft(line, " "))):] + "\n"
		case strings.HasPrefix(line, "#"):
			heading = strings.TrimLeft(line, "# ")
		}
		last = trimmed
	}
	return list
}

// reader is what the reader of a page has done, and what he writes instead of the page's examples.
type reader struct {
	before  map[string]string // commands by heading; "" is the beginning of the page
	skip    map[string]bool   // headings whose blocks do not run
	replace []string          // pairs for strings.NewReplacer
}

func readerOf(t *testing.T, page string) *reader {
	t.Helper()
	r := &reader{before: map[string]string{}, skip: map[string]bool{}}
	text, err := os.ReadFile("testdata/" + strings.TrimSuffix(page, ".md") + ".sh")
	if err != nil {
		return r // the page needs nothing
	}
	heading := ""
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, "## "); ok {
			heading = strings.TrimSpace(rest)
		} else if rest, ok := strings.CutPrefix(line, "#replace "); ok {
			from, to, _ := strings.Cut(strings.TrimSpace(rest), " => ")
			r.replace = append(r.replace, from, to)
		} else if strings.HasPrefix(line, "#skip ") {
			r.skip[heading] = true
		} else {
			r.before[heading] += line
		}
	}
	return r
}

// Every block of the pages for operators can be pasted: it ends with status 0, its output looks as the page shows it, and
// configurations are accepted.
func TestBlocksOfPages(t *testing.T) {
	pages, err := filepath.Glob("../../docs/ops/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatal(pages, err)
	}
	pages = append(pages, "../../README.md") // for its translation, see TestCopiesOfBlocks
	common, err := os.ReadFile("testdata/page.sh")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range pages {
		name := filepath.Base(path)
		if name == "production.md" || name == "witness.md" { // they need several hosts: see test/production
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			r := readerOf(t, name)
			files, script := map[string]string{}, string(common)+r.before[""]
			delete(r.before, "")
			if name == "security.md" {
				need.Program(t, "prometheus-redis-exporter")
			}
			if name == "install.md" {
				files["kvorum.tar.gz"] = string(packageFile(t, ".tar.gz"))
			}
			ran := 0
			for i, b := range blocksOf(string(text)) {
				script += r.before[b.heading]
				delete(r.before, b.heading)
				if r.skip[b.heading] || b.language == "go" || b.language == "gomod" { // see TestExampleOfGoTests
					continue
				}
				verb := "run"
				switch {
				case b.output:
					verb = "printed"
				case b.language == "":
					verb = "accepted"
				case b.language == "haproxy":
					verb = "proxied"
				case b.language == "python":
					need.File(t, "/usr/lib/python3/dist-packages/redis")
					verb = "in_python"
				case b.language == "php":
					need.Program(t, "php")
					need.File(t, "/var/lib/dpkg/info/php-redis.list")
					verb = "in_php"
				}
				files["blocks/"+strconv.Itoa(i)] = strings.NewReplacer(r.replace...).Replace(b.text)
				script += fmt.Sprintf("%s %d %s:%d\n", verb, i, name, b.line)
				ran++
			}
			for heading := range r.before {
				t.Errorf("testdata names the heading %q, below which the page has no block", heading)
			}
			if ran == 0 {
				t.Skip("the page has no blocks")
			}
			if out, err := runBox(t, script, files); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}
