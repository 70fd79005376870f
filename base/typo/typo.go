// Package typo finds the name that somebody probably meant, for "did you mean" messages about directives and options.
// It has no state. Any goroutine may call it.
package typo

import (
	"strings"

	"kvorum/base/ascii"
)

// Closest returns the first of the names that differ least from word, or "" if none is close. One letter in four may be wrong. Case is
// ignored, and underscores count as dashes.
func Closest(word string, names []string) string {
	word = fold(word)
	best, fewest := "", len(word)/4+1
	for _, name := range names {
		if max(len(word)-len(name), len(name)-len(word)) >= fewest {
			continue // this also bounds the work for a very long word
		}
		if n := distance(word, fold(name)); n < fewest {
			best, fewest = name, n
		}
	}
	return best
}

func fold(name string) string { return strings.ReplaceAll(ascii.Lower(name), "_", "-") }

// distance returns the optimal string alignment distance: how many letters must be added, removed, replaced or swapped with a neighbor to
// turn a into b.
func distance(a, b string) int {
	// row[j] is the distance between a[:i] and b[:j]. The other two rows are those of i-1 and i-2.
	row, above, twoAbove := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row, above, twoAbove = twoAbove, row, above
		row[0] = i
		for j := 1; j <= len(b); j++ {
			replaced := above[j-1]
			if a[i-1] != b[j-1] {
				replaced++
			}
			row[j] = min(replaced, row[j-1]+1, above[j]+1)

			swapped := i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1]
			if swapped {
				row[j] = min(row[j], twoAbove[j-2]+1)
			}
		}
	}
	return row[len(b)]
}
