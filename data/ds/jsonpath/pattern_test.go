package jsonpath

import (
	"errors"
	"strings"
	"testing"

	"kvorum/data/ds/jsondoc"
)

func TestPatternsCountTheirWork(t *testing.T) {
	doc := jsondoc.Text([]byte(`["` + strings.Repeat("a", 20_000) + `!"]`))
	for pattern, want := range map[string]error{"a+!$": nil, "[a-z]{1000}[a-z]{1000}#": ErrWork, strings.Repeat("a{1000}", 100): ErrWork} {
		var p Path
		if err := p.Compile([]byte(`$[?(@ =~ "` + pattern + `")]`)); err != nil {
			t.Fatal(err)
		}
		reports := 0
		f := Finder{Progress: func(int) bool { reports++; return true }}
		matches, err := f.Find(&p, doc, false)
		if !errors.Is(err, want) || err == nil && (len(matches) != 1 || reports < 100) {
			t.Errorf("%.30s: %d matches, %d reports, %v", pattern, len(matches), reports, err)
		}
	}
}
