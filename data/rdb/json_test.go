package rdb

import (
	"errors"
	"strings"
	"testing"

	"kvorum/data/mem"
	"kvorum/data/object"
)

// jsonValues are put together by hand from the descriptions of the encodings. An empty text stands for a damaged value.
var jsonValues = []struct {
	version     uint64
	parts, text string
}{
	{3, "\x05\x0a[2.50,1e3]", "[2.5,1000.0]"},
	{2, "\x05\x02{}\x02\x00", "{}"},
	{2, "\x05\x02{}\x02\x01\x05\x01i\x05\x01f", "{}"},
	{4, "\x05\x08\xa1\x61a\xd8\x48\x42\xff\x01", `{"a":[-1,1]}`},
	{0, "\x02\x20\x02\x01" + "\x02\x40\x80\x05\x01a" + "\x02\x40\x40\x02\x05" + "\x02\x01" + "\x02\x02\x05\x01\n" + "\x02\x08\x02\x07" +
		"\x02\x10\x05\x011" + "\x02\x04\x04\x00\x00\x00\x00\x00\x00\x00\xc0", `{"a":[null,"\n",7,true,-2.0]}`},

	{3, "\x05\x02[1", ""},
	{3, "\x02\x01", ""},
	{3, "\x05\x011\x02\x01", ""},
	{4, "\x05\x03\xa1\x01\x01", ""},
	{0, "\x02\x03", ""},
	{0, "\x02\x40\x40\x02\x81\xff\xff\xff\xff\xff\xff\xff\xff", ""},
	{0, strings.Repeat("\x02\x40\x40\x02\x01", 200) + "\x02\x01", ""},
}

// loadJSON returns the text of the document that has these parts.
func loadJSON(t *testing.T, version uint64, parts string) (text string, err error) {
	arena := mem.NewArena()
	defer arena.Close()
	payload := append(appendLen([]byte{typeModule}, moduleID(jsonModule, version)), parts...)
	payload = AppendSum(append(payload, modEOF, VersionMax, 0), 0)
	rec, err := new(Builder).BuildPayload(arena, []byte("k"), payload, 0, false)
	if err == nil {
		text = string(object.JSONOf(rec).Value().Append(nil))
		object.Free(rec)
	}
	if used := arena.UsedBytes(); used != 0 {
		t.Errorf("%d bytes are lost", used)
	}
	return text, err
}

func TestJSONEncodingsAreRead(t *testing.T) {
	for _, v := range jsonValues {
		if have, err := loadJSON(t, v.version, v.parts); have != v.text || (err != nil) != (v.text == "") {
			t.Errorf("encoding %d, %.40q: have %s (%v), want %s", v.version, v.parts, have, err, v.text)
		}
	}
	if _, err := loadJSON(t, 5, "\x05\x011"); !errors.Is(err, ErrType) {
		t.Errorf("an unknown encoding: %v", err)
	}
}

// FuzzJSONValue checks that whatever loads can be written in encoding 3 and loaded again.
func FuzzJSONValue(f *testing.F) {
	for _, v := range jsonValues {
		f.Add(uint8(v.version), v.parts)
	}
	f.Fuzz(func(t *testing.T, version uint8, parts string) {
		text, err := loadJSON(t, uint64(version%5), parts)
		if err != nil {
			return
		}
		if again, err := loadJSON(t, jsonAsText, string(appendLen([]byte{modString}, uint64(len(text))))+text); again != text {
			t.Fatalf("%s is loaded again as %s (%v)", text, again, err)
		}
	})
}

func TestSearchIndexesAreRecognized(t *testing.T) {
	for _, tc := range []struct {
		module, parts string
		indexes       bool
	}{
		{"ft_index0", "\x02\x01\x05\x03idx", true},
		{"ft_index0", "\x02\x00", false},
		{"Vk-Search", "\x02\x00\x02\x02\x05\x01a\x05\x01b", true},
		{"Vk-Search", "\x02\x09\x02\x00", false},
		{"scdtype00", "\x02\x01", false},
	} {
		s := NewScanner(strings.NewReader("REDIS0012\xf7"+string(appendLen(nil, moduleID(tc.module, 1)))+"\x02\x01"+tc.parts+"\x00\x00\x01k\x01v"), false)
		if it, err := s.Next(); err != nil || it.Kind != KindModule || it.SearchIndexes != tc.indexes {
			t.Errorf("%s %q: %+v, %v", tc.module, tc.parts, it, err)
		}
		if it, err := s.Next(); err != nil || string(it.Key) != "k" {
			t.Errorf("%s %q: the next key is not found: %v", tc.module, tc.parts, err)
		}
	}
}
