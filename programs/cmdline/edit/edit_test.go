package edit

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// test/tools types on a pseudo-terminal; this is about the rest.

func TestHistoryForgetsOldLines(t *testing.T) {
	path := filepath.Join(t.TempDir(), "h")
	h, err := LoadHistory(path)
	if err != nil || h.Len() != 0 {
		t.Fatal(h, err)
	}
	for i := range 2*historyMax + 1 {
		if err := h.Add(fmt.Sprint("line ", i), i == 7); err != nil {
			t.Fatal(err)
		}
	}
	if err := h.Add("last", false); err != nil {
		t.Fatal(err)
	}
	if err := h.Add("last", false); err != nil {
		t.Fatal(err)
	}
	h, err = LoadHistory(path)
	if err != nil || h.Len() != historyMax || h.At(h.Len()-1) != "last" || h.At(h.Len()-2) == "last" {
		t.Errorf("%d lines, %v", h.Len(), err)
	}
	text, err := os.ReadFile(path)
	if err != nil || strings.Count(string(text), "\n") != historyMax {
		t.Errorf("the file has %d lines, %v", strings.Count(string(text), "\n"), err)
	}
}

func TestColumnsFillTheScreen(t *testing.T) {
	if have := columns([]string{"a", "bbb", "c", "d"}, 11); have != "a    bbb\nc    d\n" {
		t.Errorf("%q", have)
	}
	many := make([]string, listMax+1)
	if have := columns(many, 80); !strings.HasSuffix(have, "...\n") {
		t.Errorf("%q", have)
	}
}

func TestColorsFindStringsAndNumbers(t *testing.T) {
	line := `set "a\"b" -12 x1 'open`
	if have := fmt.Sprint(quoted{}.FindAllStringIndex(line, -1)); have != "[[4 10] [18 23]]" {
		t.Error("strings", have)
	}
	if have := fmt.Sprint(numbers{}.FindAllStringIndex(line, -1)); have != "[[11 14]]" {
		t.Error("numbers", have)
	}
}
