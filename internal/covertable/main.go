// Package main turns a coverage profile into the table of `make cover`: a line for each package of the product, the least covered one
// last, and then the total. Test helpers and benchmarks do not count.
package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
)

func main() {
	if err := tabulate(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "covertable:", err)
		os.Exit(1)
	}
}

// helpers are the directories that only tests and benchmarks use.
var helpers = []string{"test/", "bench/", "internal/", "engine/enginetest/", "server/servertest/", "certs/certstest/", "base/vfs/errfs/"}

// count is a number of statements, and how many of them have run.
type count struct{ all, run int }

func (c count) plus(other count) count { return count{c.all + other.all, c.run + other.run} }
func (c count) percent() float64       { return 100 * float64(c.run) / float64(c.all) }

// readBlocks returns the product's blocks by their position. A block may stand several times, once for each build that has it.
func readBlocks(profile io.Reader) (map[string]count, error) {
	blocks := map[string]count{}
	lines := bufio.NewScanner(profile)
	for lines.Scan() {
		line := strings.TrimPrefix(lines.Text(), "kvorum/")
		if strings.HasPrefix(line, "mode:") || slices.ContainsFunc(helpers, func(dir string) bool { return strings.HasPrefix(line, dir) }) {
			continue
		}
		var position string
		var statements, runs int
		if _, err := fmt.Sscan(line, &position, &statements, &runs); err != nil {
			return nil, fmt.Errorf("line %q: %w", line, err)
		}
		if statements > 0 {
			blocks[position] = count{statements, max(blocks[position].run, min(runs, 1)*statements)}
		}
	}
	return blocks, lines.Err()
}

func tabulate(profile io.Reader, out io.Writer) error {
	blocks, err := readBlocks(profile)
	if err != nil {
		return err
	}
	if len(blocks) == 0 {
		return errors.New("the profile has no statements of the product")
	}

	var total count
	packages := map[string]count{}
	for position, block := range blocks {
		dir := path.Dir(position)
		packages[dir] = packages[dir].plus(block)
		total = total.plus(block)
	}

	printRow := func(name string, c count) {
		fmt.Fprintf(out, "%-32s %5.1f %%  %6d of %6d statements never ran\n", name, c.percent(), c.all-c.run, c.all)
	}
	for _, dir := range slices.SortedFunc(maps.Keys(packages), func(a, b string) int {
		return cmp.Or(cmp.Compare(packages[b].percent(), packages[a].percent()), cmp.Compare(a, b))
	}) {
		printRow(dir, packages[dir])
	}
	printRow("total", total)
	return nil
}
