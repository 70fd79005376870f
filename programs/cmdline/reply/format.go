package reply

import (
	"bytes"

	"kvorum/resp"
)

// Format is a form of output.
type Format uint8

// The formats.
const (
	Standard Format = iota
	Raw
	CSV
	JSON
	QuotedJSON
)

// Style is how replies are written.
type Style struct {
	Format    Format
	ElemDelim string // between the elements of an aggregate in the format Raw
	Delim     string // after each reply in the format Raw
	Colors    bool   // terminal colours in the format Standard
}

// Append appends a reply with the end that its format demands.
func (s *Style) Append(dst []byte, v *resp.Value) []byte {
	switch s.Format {
	case Standard:
		return s.appendStandard(dst, v, nil)
	case CSV:
		return append(appendCSV(dst, v), '\n')
	case JSON, QuotedJSON:
		return append(appendJSON(dst, v, s.Format == QuotedJSON), '\n')
	}
	return append(s.AppendRaw(dst, v), s.Delim...)
}

// AppendRaw appends the bytes of a reply without quotes, and nothing after the last one. redis-cli
// shows texts such as that of INFO this way in every format.
func (s *Style) AppendRaw(dst []byte, v *resp.Value) []byte {
	switch {
	case v.Null:
		return dst
	case v.IsError():
		return append(append(dst, v.Str...), '\n')
	}
	switch v.Type {
	case '*', '~', '>':
		for i := range v.Elems {
			if i > 0 {
				dst = append(dst, s.ElemDelim...)
			}
			dst = s.AppendRaw(dst, &v.Elems[i])
		}
		return dst
	case '%':
		for i := range v.Elems {
			switch {
			case i%2 == 1:
				dst = append(dst, ' ')
			case i > 0:
				dst = append(dst, s.ElemDelim...)
			}
			dst = s.AppendRaw(dst, &v.Elems[i])
		}
		return dst
	}
	return appendScalar(dst, v, "(true)", "(false)")
}

// appendScalar appends a number, a boolean or the bytes of a string.
func appendScalar(dst []byte, v *resp.Value, yes, no string) []byte {
	switch {
	case v.Type == ':':
		return appendInt(dst, v.Int)
	case v.Type == '#' && v.Int != 0:
		return append(dst, yes...)
	case v.Type == '#':
		return append(dst, no...)
	}
	return append(dst, v.Str...)
}

// IsInvalidation reports whether a push says that keys in the client's cache have changed.
func IsInvalidation(v *resp.Value) bool {
	return v.Type == '>' && len(v.Elems) == 2 && bytes.Equal(v.Elems[0].Str, []byte("invalidate")) && v.Elems[1].Type == '*' && !v.Elems[1].Null
}

// AppendPush appends a message that the server has sent without a request.
func (s *Style) AppendPush(dst []byte, v *resp.Value) []byte {
	if s.Format != Standard || !IsInvalidation(v) {
		return s.Append(dst, v)
	}
	dst = append(dst, "-> invalidate: "...)
	for i, key := range v.Elems[1].Elems {
		if i > 0 {
			dst = append(dst, ", "...)
		}
		dst = append(append(append(dst, '\''), key.Str...), '\'')
	}
	return append(dst, '\n')
}
