package edit

import "strings"

// The patterns of the colours in a line. Each one returns the ranges of bytes that get its colour.

// commands finds the name of a command that exists.
type commands struct{ c *Console }

// FindAllStringIndex implements the pattern of a highlight.
func (p commands) FindAllStringIndex(line string, _ int) [][]int {
	if p.c.Known == nil {
		return nil
	}
	if size, known := p.c.Known(line); known {
		return [][]int{{0, size}}
	}
	return nil
}

// quoted finds strings in quotes, complete or not.
type quoted struct{}

// FindAllStringIndex implements the pattern of a highlight.
func (quoted) FindAllStringIndex(line string, _ int) [][]int {
	var found [][]int
	for i := 0; i < len(line); i++ {
		if line[i] != '"' && line[i] != '\'' {
			continue
		}
		start, sign := i, line[i]
		for i++; i < len(line) && line[i] != sign; i++ {
			if line[i] == '\\' {
				i++
			}
		}
		found = append(found, []int{start, min(i+1, len(line))})
	}
	return found
}

// numbers finds words that are numbers.
type numbers struct{}

// FindAllStringIndex implements the pattern of a highlight.
func (numbers) FindAllStringIndex(line string, _ int) [][]int {
	var found [][]int
	start := 0
	for start < len(line) {
		end := start
		for end < len(line) && line[end] != ' ' {
			end++
		}
		word := strings.TrimPrefix(line[start:end], "-")
		if word != "" && word[0] >= '0' && word[0] <= '9' && strings.Trim(word, "0123456789.e") == "" {
			found = append(found, []int{start, end})
		}
		start = end + 1
	}
	return found
}
