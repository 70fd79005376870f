//go:build linux

package main

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
)

// row is a line of a table. It has no value of the baseline, because the quotient of two medians can contradict the median of
// paired ratios.
type row struct {
	title, unit    string
	higherIsBetter bool
	own            summary
	baseline       string // empty if kvorum is compared with nothing
	ratio          summary
	appendix       string // if not empty, the row is this text, which follows the table
}

const tableHead = "| Measurement | kvorum | Compared with | Ratio (spread) | Better is |\n|---|--:|---|---|---|"

func (l row) markdown() string {
	if l.appendix != "" {
		return "\n" + l.appendix
	}
	better := "lower"
	if l.higherIsBetter {
		better = "higher"
	}
	own, ratio := numberText(l.own.median)+" "+l.unit, l.ratio.format(ratioText)
	if l.baseline == "" {
		own, ratio = own+l.own.spread(numberText), ""
	}
	return fmt.Sprintf("| %s | %s | %s | %s | %s |", l.title, own, l.baseline, ratio, better)
}

func (s summary) format(text func(float64) string) string { return text(s.median) + s.spread(text) }

func (s summary) spread(text func(float64) string) string {
	if s.rounds == once {
		return " (one run)"
	}
	return fmt.Sprintf(" (%s–%s)", text(s.low), text(s.high))
}

func ratioText(v float64) string {
	switch {
	case v >= 10:
		return fmt.Sprintf("%.1f", v)
	case v < 0.1:
		return fmt.Sprintf("%.3f", v)
	}
	return fmt.Sprintf("%.2f", v)
}

// numberText rounds to three significant digits, and groups the digits of long numbers.
func numberText(v float64) string {
	v, _ = strconv.ParseFloat(fmt.Sprintf("%.3g", v), 64) // any formatted number parses
	text := strconv.FormatFloat(v, 'f', -1, 64)
	for i := len(text) - 3; i > 0 && v >= 10_000; i -= 3 {
		text = text[:i] + " " + text[i:]
	}
	return text
}

// cutBlock divides a page at the inner ends of the markers with a name.
func cutBlock(page, name string) (before, block, after string, err error) {
	begin, end := "<!-- bench:"+name+" -->\n", "<!-- /bench -->"
	before, rest, _ := strings.Cut(page, begin)
	block, after, found := strings.Cut(rest, end)
	if !found || strings.Contains(block, "<!-- bench:") {
		return "", "", "", fmt.Errorf("the page has no pair of markers for %s", name)
	}
	return before + begin, block, end + after, nil
}

// publish writes the table of a section into the page, with the versions and the machine below it, and draws the chart again.
func publish(file, name string, rows []row, machine string) error {
	content, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	table := tableHead
	for _, l := range rows {
		table += "\n" + l.markdown()
	}
	before, _, after, err := cutBlock(string(content), name)
	if err != nil {
		return err
	}
	page := before + "\n" + table + "\n\n" + machine + "\n\n" + after
	if err := os.WriteFile(file, []byte(page), 0o644); err != nil {
		return err
	}
	chart, err := drawChart(page)
	if err != nil { // a later section may bring the row
		fmt.Println("no chart yet:", err)
		return nil
	}
	return os.WriteFile(strings.TrimSuffix(file, ".md")+".svg", []byte(chart), 0o644)
}

// ratioOnPage reads the ratio of a row from its table.
func ratioOnPage(page, section, title string) (s summary, err error) {
	_, table, _, err := cutBlock(page, section)
	if err != nil {
		return s, err
	}
	cells := regexp.MustCompile(`\n\| ` + regexp.QuoteMeta(title) + ` \|[^|]*\|[^|]*\| ([\d.]+) \((?:([\d.]+)–([\d.]+)|one run)\)`).FindStringSubmatch(table)
	if cells == nil {
		return s, fmt.Errorf("the table %s has no ratio for %q", section, title)
	}
	_, err = fmt.Sscan(cells[1]+" "+cmp.Or(cells[2], cells[1])+" "+cmp.Or(cells[3], cells[1]), &s.median, &s.low, &s.high)
	return s, err
}
