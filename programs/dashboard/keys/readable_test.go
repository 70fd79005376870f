package keys

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"encoding/json"
	"io"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

func TestCompressedValuesAreReadable(t *testing.T) {
	for name, packer := range map[string]func(io.Writer) io.WriteCloser{
		"gzip":   func(w io.Writer) io.WriteCloser { return gzip.NewWriter(w) },
		"zlib":   func(w io.Writer) io.WriteCloser { return zlib.NewWriter(w) },
		"zstd":   func(w io.Writer) io.WriteCloser { e, _ := zstd.NewWriter(w); return e },
		"LZ4":    func(w io.Writer) io.WriteCloser { return lz4.NewWriter(w) },
		"Snappy": func(w io.Writer) io.WriteCloser { return s2.NewWriter(w, s2.WriterSnappyCompat()) },
	} {
		pack := func(text string) []byte {
			var out bytes.Buffer
			w := packer(&out)
			if _, err := io.WriteString(w, text); err != nil || w.Close() != nil {
				t.Fatal(name, err)
			}
			return out.Bytes()
		}
		small := pack(`{"id":12345678901234567890}`)
		if format, shown := readable(small, 100); format != name+", JSON" || shown != "{\n  \"id\": 12345678901234567890\n}" {
			t.Errorf("%s: %s: %s", name, format, shown)
		}
		if format, _ := readable(small[:len(small)/2], 100); format != "" {
			t.Errorf("half of a value is %s", format)
		}
		if format, shown := readable(pack(strings.Repeat("a", 2<<20)), 100); format != name || shown != strings.Repeat("a", 100)+"\n…" {
			t.Errorf("%s: a value that grows a thousandfold is %s with %d bytes", name, format, len(shown))
		}
	}
}

// The bytes follow the specification of MessagePack.
func TestMessagePack(t *testing.T) {
	for raw, want := range map[string]string{
		"\x82\xa7compact\xc3\xa6schema\x00":                            `{"compact":true,"schema":0}`,
		"\x95\xff\xd0\x80\xd1\xff\x00\xcd\x01\x00\xc0":                 `[-1,-128,-256,256,null]`,
		"\x92\xcb\x3f\xf8\x00\x00\x00\x00\x00\x00\xca\x3f\x00\x00\x00": `[1.5,0.5]`,
		"\xdc\x00\x03\xd9\x01a\xc4\x02\x01\x02\xd4\x05\x07":            `["a",bytes(0102),extension(5,07)]`,
		"\xdf\x00\x00\x00\x01\x01\x90":                                 `{1:[]}`,
		// Not MessagePack: cut off, with bytes behind the end, a count beyond the bytes, nested without end, no map or array.
		"\x92\x01": "", "\x91\x01\x01": "", "\xdd\xff\xff\xff\xff": "", strings.Repeat("\x91", 1000) + "\x01": "", "\x01": "", "text": "",
		strings.Repeat("[", 1000) + strings.Repeat("]", 1000): "",
	} {
		if _, shown := readable([]byte(raw), 1000); strings.Join(strings.Fields(shown), "") != want {
			t.Errorf("%.40q is shown as %q, want %q", raw, shown, want)
		}
	}
}

func TestJSONIsIndentedAsByTheLibrary(t *testing.T) {
	for _, source := range []string{
		`{}`, `[[], {}, [[ ]], {"a" : {}}]`, `{"a":[1,2.5e3,{"b":null}],"c\\":"[,]: \"{\\\"", "d" :	"长 é"}`,
	} {
		var want bytes.Buffer
		if err := json.Indent(&want, []byte(source), "", "  "); err != nil {
			t.Fatal(err)
		}
		if have := indentJSON([]byte(source), 1000); string(have) != want.String() {
			t.Errorf("have\n%s\nwant\n%s", have, &want)
		}
	}
}
