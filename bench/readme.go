//go:build linux

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// The table of failures in the READMEs sums up the page's table of faults. Each README has its own heads of rows and columns.

var readmes = []string{"README.md", "README.zh-CN.md"}

// failureRows has the faults of each row.
var failureRows = [][]string{
	{"SIGTERM, reboot"},
	{"`kill -9`, restarted"},
	{"`kill -9`, stays down"},
	{"silent host"},
	{"hung disk"},
	{"full disk", "read-only disk"},
}

// failureColumns is the number of systems that the READMEs show: all but etcd, which comes last on the page.
const failureColumns = 4

// updateReadmes rewrites the figures of the READMEs in the folder above the page.
func updateReadmes(pageFile string) error {
	page, err := os.ReadFile(pageFile)
	if err != nil {
		return err
	}
	for _, name := range readmes {
		file := filepath.Join(filepath.Dir(pageFile), "..", name)
		readme, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		updated, err := withFailures(string(readme), string(page))
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if err := os.WriteFile(file, []byte(updated), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// withFailures returns a README with the figures of a page.
func withFailures(readme, page string) (string, error) {
	_, measured, _, err := cutBlock(page, failoverName)
	if err != nil {
		return "", err
	}
	before, table, after, err := cutBlock(readme, failoverName)
	if err != nil {
		return "", err
	}
	const headLines = 2
	lines := strings.Split(strings.TrimSpace(table), "\n")
	if len(lines) != headLines+len(failureRows) {
		return "", fmt.Errorf("the table of failures must have %d rows", len(failureRows))
	}
	for i, titles := range failureRows {
		cells := cellsOf(lines[headLines+i])[:1]
		for column := range failureColumns {
			text, err := pauseRange(measured, titles, column)
			if err != nil {
				return "", err
			}
			cells = append(cells, text)
		}
		lines[headLines+i] = "| " + strings.Join(cells, " | ") + " |"
	}
	return before + "\n" + strings.Join(lines, "\n") + "\n\n" + after, nil
}

func cellsOf(line string) []string { return strings.Split(strings.Trim(line, "| \n"), " | ") }

// pauseRange returns the shortest and the longest pause of a system after some faults, for the client that all systems have.
func pauseRange(measured string, titles []string, column int) (string, error) {
	const firstSystem = 2
	var pauses []float64
	for line := range strings.Lines(measured) {
		if cells := cellsOf(line); slices.Contains(titles, cells[0]) {
			number, _, _ := strings.Cut(strings.TrimPrefix(cells[firstSystem+column], "> "), " ")
			seconds, err := strconv.ParseFloat(number, 64)
			if err != nil {
				return "", err
			}
			pauses = append(pauses, seconds)
		}
	}
	if len(pauses) == 0 {
		return "", fmt.Errorf("the page has no row for %q", titles)
	}
	return strings.Join(slices.Compact([]string{pauseText(slices.Min(pauses)), pauseText(slices.Max(pauses))}), "–"), nil
}
