package config

import (
	"encoding/binary"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
)

// inUTF16 returns text as an editor saves it under the name "Unicode".
func inUTF16(text string, order binary.AppendByteOrder) []byte {
	var file []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		file = order.AppendUint16(file, unit)
	}
	return file
}

// A file means what its writer sees in the editor, however the editor saved it. None of these forms
// may stop the start, or lose lines silently.
func TestFilesOfManyEditorsLoad(t *testing.T) {
	const text = "# café, \"no quote\ntimeout 5\nrequirepass \"pass word\"\nmaxmemory 5mb\n"
	want := mustLoad(t, text).Get("*")
	for form, file := range map[string][]byte{
		"byte-order mark":               []byte("\uFEFF" + text),
		"byte-order marks of two files": []byte("\uFEFF" + strings.Replace(text, "timeout", "\uFEFFtimeout", 1)),
		"UTF-16, little endian":         inUTF16("\uFEFF"+text, binary.LittleEndian),
		"UTF-16, big endian":            inUTF16("\uFEFF"+text, binary.BigEndian),
		"UTF-16 with CR LF":             inUTF16("\uFEFF"+strings.ReplaceAll(text, "\n", "\r\n"), binary.LittleEndian),
		"Latin-1":                       []byte(strings.Replace(text, "é", "\xE9\xA0", 1)),
		"no-break space in a comment":   []byte(strings.Replace(text, "timeout 5", "timeout 5 # five\u00A0seconds", 1)),
		"CR CR LF":                      []byte(strings.ReplaceAll(text, "\n", "\r\r\n")),
	} {
		c := New(Options{Dir: "/data"})
		if err := c.Load(CommandLine{}.Text(file, nil), Loader{}); err != nil {
			t.Errorf("%s: %v", form, err)
		} else if have := c.Get("*"); !slices.Equal(have, want) {
			t.Errorf("%s: requirepass %q, maxmemory %d", form, c.String("requirepass"), c.Memory("maxmemory"))
		}
	}
}

// An error about invisible characters names the line and the cause, since the line looks right in
// an editor.
func TestInvisibleMistakesAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		"hz 5\n\x00\x00\x00":                          "config: line 2: The line has a zero byte: ",
		"hz 5\x00":                                    "config: line 1: The line has a zero byte: ",
		"\n\x1b[32mtimeout 5":                         `config: line 2: The line has the control character \x1b, `,
		"#\x00\n\x00h\x00z\x00":                       "config: line 2: The line has a zero byte: the file is damaged, or is UTF-16 without",
		"# shop\rrequirepass a\r":                     "config: line 1: The line has a carriage return ",
		"hz 5 # don't\rport 1":                        "config: line 1: The line has a carriage return ",
		"requirepass a\u00A0":                         "config: line 1: The line has a no-break space or a similar character (U+00A0)",
		"requirepass a\xA0":                           `config: line 1: The line has a no-break space or a similar character (\xa0)`,
		"\u200Bhz 5":                                  "config: line 1: The line has a no-break space or a similar character (U+200B)",
		"sentinel auth-pass m a\u3000":                "config: line 1: The line has a no-break space or a similar character (U+3000)",
		"hz \uFFFD5":                                  "config: line 1: The line has the character U+FFFD, ",
		"max\u2011clients 5":                          "config: line 1: Bad directive or wrong number of arguments: its name has the character U+2011 ",
		string(Decode([]byte("\xFF\xFEh\x00z\x005"))): "config: line 1: The line has the character U+FFFD, ",
	} {
		if err := New(Options{}).Load([]byte(text), Loader{}); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
	mustLoad(t, "# a comment may have \x00, \x1b and \uFFFD")
}

// Text in quotes is the value, byte for byte. A warning names what may be in it by mistake.
func TestTextInQuotesStays(t *testing.T) {
	var warnings []string
	c := New(Options{Warn: func(s string) { warnings = append(warnings, s) }})
	text := "requirepass \"a\u00A0\\\"\u00A0b\"\nmasterauth 'a\u00A0\\'\u00A0\rb'\nhz 7\ndbfilename caf\xe9\xa0\nmasteruser \u201Cx\u201D"
	if err := c.Load([]byte(text), Loader{}); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"requirepass": "a\u00A0\"\u00A0b", "masterauth": "a\u00A0'\u00A0\rb", "dbfilename": "caf\xe9\xa0", "masteruser": "\u201Cx\u201D",
	} {
		if have := c.String(name); have != want {
			t.Errorf("%s is %q, want %q", name, have, want)
		}
	}
	if len(warnings) != 2 || !strings.HasPrefix(warnings[0], "Line 4 of the configuration, dbfilename, is not in UTF-8") ||
		!strings.HasPrefix(warnings[1], "Line 5 of the configuration, masteruser, has typographic quotes") {
		t.Errorf("warnings %q", warnings)
	}
}

// CONFIG REWRITE keeps every comment and every line of a file in another encoding,
// and the new file loads.
func TestRewriteKeepsWhatEditorsWrote(t *testing.T) {
	const text = "# café – don't\u00A0touch\n\nrename-command FLUSHALL \"\" # nor\u00A0this\ntimeout 5\n"
	const want = "# café – don't\u00A0touch\n\nrename-command FLUSHALL \"\" # nor\u00A0this\ntimeout 7\n"
	for form, file := range map[string][]byte{
		"byte-order mark": []byte("\uFEFF" + text),
		"UTF-16":          inUTF16("\uFEFF"+text, binary.LittleEndian),
		"CR LF":           []byte(strings.ReplaceAll(text, "\n", "\r\n")),
	} {
		c := mustLoad(t, "timeout 7")
		have := string(c.Rewrite(file, RewriteOptions{}))
		if !strings.HasPrefix(have, want) || strings.Contains(have, "???") {
			t.Errorf("%s: the file is\n%s", form, have)
		}
	}
}

// The file may have been edited since the start. Earlier Sentinels, and those of Redis, have written values without quotes.
func TestRewrittenFilesLoad(t *testing.T) {
	const unquoted = "sentinel auth-pass m a\u00A0"
	old := "# shop\rhz 5\rhz 6\nh\x00z\x00\nhz\u00A07\n" + rewriteSignature + "\n" + unquoted
	var lines []string
	loader := Loader{Sentinel: true, Extra: func(l Line) error { lines = append(lines, strings.Join(l.Args, " ")); return nil }}
	err := New(Options{}).Load(mustLoad(t, "").Rewrite([]byte(old), RewriteOptions{Sentinel: true}), loader)
	if err != nil || !slices.Equal(lines, []string{unquoted}) {
		t.Errorf("%q, %v", lines, err)
	}
}
