package text

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestEscapedTextIsHarmlessAndComesBack(t *testing.T) {
	cases := map[string]string{
		"user:1 茶 שלום": "user:1 茶 שלום", `a\x41`: `a\\x41`, "\x00\n\x7f\xff": `\x00\x0a\x7f\xff`, "\u202eabc": `\xe2\x80\xaeabc`, "\u2028": `\xe2\x80\xa8`,
		"\ufffd": "\ufffd", "\xe8\x8c": `\xe8\x8c`, "": "",
	}
	for raw, want := range cases {
		if back, err := Unescape(Escape(raw)); Escape(raw) != want || back != raw || err != nil {
			t.Errorf("%q is escaped as %q, and comes back as %q, %v", raw, Escape(raw), back, err)
		}
	}
	for _, wrong := range []string{`\`, `\n`, `\x4`, `\x+1`, `\xzz`} {
		if _, err := Unescape(wrong); err == nil {
			t.Errorf("%q is accepted", wrong)
		}
	}
}

func TestLinesKeepOnlyJoinersThatJoin(t *testing.T) {
	const family, persian = "👩\u200d👧", "می\u200cروم"
	for raw, want := range map[string]string{family: family, persian: persian, "a\u200db": `a\xe2\x80\x8db`} {
		if have := Lines(raw); have != want || Line(raw) == raw {
			t.Errorf("%q is shown as %q, and in a name as %q", raw, have, Line(raw))
		}
	}
}

func dictionary(t *testing.T, name string) (sentences map[string]string) {
	t.Helper()
	file, err := Dictionaries.ReadFile(name)
	if err == nil {
		err = json.Unmarshal(file, &sentences)
	}
	if err != nil {
		t.Fatal(err)
	}
	if lines := strings.Count(string(file), "\n\""); lines != len(sentences) {
		t.Fatalf("%s has %d sentences on %d lines: a key is there twice", name, len(sentences), lines)
	}
	return sentences
}

func TestLanguagesHaveTheSameSentences(t *testing.T) {
	en, zh := dictionary(t, "en.json"), dictionary(t, "zh.json")
	arguments := func(sentence string) []string {
		return slices.Compact(slices.Sorted(slices.Values(regexp.MustCompile(`\{\d\}`).FindAllString(sentence, -1))))
	}
	for _, key := range slices.Concat(slices.Collect(maps.Keys(en)), slices.Collect(maps.Keys(zh))) {
		if en[key] == "" || zh[key] == "" || !slices.Equal(arguments(en[key]), arguments(zh[key])) {
			t.Errorf("%s is %q in English and %q in Chinese", key, en[key], zh[key])
		}
	}
}

func TestEveryKeyOfTheCodeHasASentence(t *testing.T) {
	en := dictionary(t, "en.json")
	used := regexp.MustCompile(`["']((?:problem|note|error|step|risk|remedy|loss|event|column|verdict|change|chart)\.[a-z0-9.]+)["']|\bt\('([a-zA-Z.]+)'`)
	count := 0
	for _, pattern := range []string{"../*/*.go", "../../programs/dashboard/*.go", "../../programs/dashboard/*/*.go", "../../programs/dashboard/web/*.js"} {
		files, _ := filepath.Glob(pattern)
		for _, name := range files {
			source, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			for _, match := range used.FindAllStringSubmatch(string(source), -1) {
				count++
				if key := match[1] + match[2]; en[key] == "" || strings.HasPrefix(key, "problem.") && en[key+".do"] == "" {
					t.Errorf("%s: %s has no sentence, or no advice", name, key)
				}
			}
		}
	}
	if count < 200 {
		t.Errorf("only %d keys were found", count)
	}
}

// The English texts use the terms that operators of Redis search for.
func TestEnglishUsesTheTermsOfTheField(t *testing.T) {
	homemade := regexp.MustCompile(`(?i)\b(due|folder|rights|promise|append-only log|takes? over|cut off|confirmed write|does not answer|all data\b)\b`)
	all := ""
	for key, sentence := range dictionary(t, "en.json") {
		all += sentence + "\n"
		if word := homemade.FindString(sentence); word != "" {
			t.Errorf("%s says %q", key, word)
		}
	}
	for _, term := range []string{"TTL", "AOF", "failover", "slot migration", "full resync"} {
		if !strings.Contains(all, term) {
			t.Errorf("no sentence says %q", term)
		}
	}
}
