package nodeinfo

import (
	"iter"
	"strings"
)

// Sections yields the title and the text of each section of INFO, also of one without fields.
func Sections(info string) iter.Seq2[string, string] {
	return func(yield func(title, text string) bool) {
		for _, section := range strings.Split("\n"+info, "\n# ")[1:] {
			if title, text, _ := strings.Cut(section, "\n"); !yield(strings.TrimSpace(title), text) {
				return
			}
		}
	}
}

// Fields yields the name and the value of each line NAME:VALUE of INFO, of one of its sections, or of CLUSTER INFO.
func Fields(text string) iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		for line := range strings.Lines(text) {
			line = strings.TrimSpace(line)
			colon := strings.IndexByte(line, ':')
			if strings.HasPrefix(line, "errorstat_") { // scripts choose the codes of their errors, colons and all
				colon = max(colon, strings.LastIndex(line, ":count="))
			}
			if colon >= 0 && !yield(line[:colon], line[colon+1:]) {
				return
			}
		}
	}
}

// Pairs reads a value such as ip=10.0.0.1,port=6379.
func Pairs(value string) map[string]string {
	pairs := map[string]string{}
	for pair := range strings.SplitSeq(value, ",") {
		name, text, _ := strings.Cut(pair, "=")
		pairs[name] = text
	}
	return pairs
}
