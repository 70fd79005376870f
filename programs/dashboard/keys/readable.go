package keys

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"encoding/json"
	"io"
	"math"
	"strconv"
	"strings"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"kvorum/admin/text"
	"kvorum/data/ds/geohash"
	"kvorum/data/ds/hll"
)

const (
	nestingMax     = 64      // levels of JSON and MessagePack that are made readable: each level is indented
	windowBytesMax = 8 << 20 // memory that a zstd frame may ask for
)

// readable returns a value in a form for people, of about limit bytes at most, and the names of its formats. Both are "" if the value
// has no format that is known here.
func readable(raw []byte, limit int) (format, shown string) {
	var formats []string
	cut := false
	if name, inner := unpack(raw, limit+1); name != "" {
		formats, raw, cut = append(formats, name), inner, len(inner) > limit
	}
	var out bytes.Buffer
	switch trimmed := bytes.TrimSpace(raw); {
	case len(trimmed) > 0 && len(raw) <= wholeBytesMax && (trimmed[0] == '{' || trimmed[0] == '[') && shallow(trimmed) && json.Valid(trimmed):
		formats, raw = append(formats, "JSON"), indentJSON(trimmed, limit)
	case appendMessagePack(&out, raw, limit):
		formats, raw = append(formats, "MessagePack"), out.Bytes()
	case formats == nil:
		return "", ""
	}
	shown = text.Lines(text.Head(string(raw), limit))
	if cut || len(raw) > limit {
		shown += "\n…"
	}
	return strings.Join(formats, ", "), shown
}

// indentJSON returns valid JSON as json.Indent does, but stops when it has more than limit bytes: the whole text may be 60
// times as long as its source.
func indentJSON(source []byte, limit int) (out []byte) {
	depth, inString, escaped, opened := 0, false, false, false
	newLine := func() { out = append(append(out, '\n'), strings.Repeat("  ", depth)...) }
	for _, c := range source {
		if len(out) > limit {
			break
		}
		if inString {
			out = append(out, c)
			inString, escaped = escaped || c != '"', !escaped && c == '\\'
			continue
		}
		if c <= ' ' {
			continue
		}
		closes := c == '}' || c == ']'
		if closes {
			depth--
		}
		if opened != closes { // empty brackets stay in one line
			newLine()
		}
		out = append(out, c)
		opened, inString = c == '{' || c == '[', c == '"'
		switch {
		case opened:
			depth++
		case c == ',':
			newLine()
		case c == ':':
			out = append(out, ' ')
		}
	}
	return out
}

// shallow reports whether brackets are nested so little that indenting does not make a text huge. Brackets in strings count, too.
func shallow(source []byte) bool {
	depth := 0
	for _, c := range source {
		if c == '{' || c == '[' {
			depth++
		} else if c == '}' || c == ']' {
			depth = max(depth-1, 0)
		}
		if depth > nestingMax {
			return false
		}
	}
	return true
}

// unpack returns up to limit bytes of a compressed value, and the name of the compression; "" if the value is not compressed, or damaged.
func unpack(raw []byte, limit int) (name string, inner []byte) {
	var r io.Reader
	var err error
	switch source := bytes.NewReader(raw); {
	case bytes.HasPrefix(raw, []byte("\x1f\x8b")):
		name = "gzip"
		r, err = gzip.NewReader(source)
	case len(raw) > 2 && raw[0] == 0x78 && (int(raw[0])<<8|int(raw[1]))%31 == 0:
		name = "zlib"
		r, err = zlib.NewReader(source)
	case bytes.HasPrefix(raw, []byte("\x28\xb5\x2f\xfd")):
		d, err := zstd.NewReader(source, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(windowBytesMax), zstd.WithDecoderMaxMemory(windowBytesMax))
		if err != nil {
			return "", nil
		}
		defer d.Close()
		name, r = "zstd", d
	case bytes.HasPrefix(raw, []byte("\x04\x22\x4d\x18")):
		name, r = "LZ4", lz4.NewReader(source)
	case bytes.HasPrefix(raw, []byte("\xff\x06\x00\x00sNaPpY")):
		name, r = "Snappy", s2.NewReader(source)
	default:
		return "", nil
	}
	if err == nil {
		inner, err = io.ReadAll(io.LimitReader(r, int64(limit)))
	}
	if err != nil {
		return "", nil
	}
	return name, inner
}

// cardinality returns the estimate of a HyperLogLog, or nil if raw is none. PFCOUNT is not used because it writes its result to the key.
func cardinality(raw []byte) *uint64 {
	if !hll.Check(raw) {
		return nil
	}
	if count, ok := hll.Count(raw); ok {
		return &count
	}
	return nil
}

// position returns the longitude and latitude of a score that GEOADD may have made, or nil. Geohashes are integers of 52 bits. Those
// below 2^42 are left out: they lie in the Antarctic, while counters and timestamps in milliseconds are that small.
func position(score string) *[2]float64 {
	n, err := strconv.ParseFloat(score, 64)
	if err != nil || n != math.Trunc(n) || n < 1<<42 || n >= 1<<52 {
		return nil
	}
	point := geohash.Decode(n)
	return &[2]float64{point.Lon, point.Lat}
}
