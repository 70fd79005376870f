package reply

import (
	"strconv"

	"kvorum/base/quote"
	"kvorum/resp"
)

// The colours of the format Standard.
const (
	red   = "\x1b[31m"
	gray  = "\x1b[90m"
	cyan  = "\x1b[36m"
	plain = "\x1b[0m"
)

// emptyNames are the texts for aggregates without elements.
var emptyNames = map[byte]string{'*': "(empty array)", '%': "(empty hash)", '~': "(empty set)", '>': "(empty push)"}

func appendInt(dst []byte, n int64) []byte { return strconv.AppendInt(dst, n, 10) }

// paint appends text in a colour, if there are colours.
func (s *Style) paint(dst []byte, color string, text ...[]byte) []byte {
	if s.Colors {
		dst = append(dst, color...)
	}
	for _, t := range text {
		dst = append(dst, t...)
	}
	if s.Colors {
		dst = append(dst, plain...)
	}
	return dst
}

// appendStandard appends a reply for people. indent stands before every line but the first.
func (s *Style) appendStandard(dst []byte, v *resp.Value, indent []byte) []byte {
	switch {
	case v.Null:
		dst = s.paint(dst, gray, []byte("(nil)"))
	case v.IsError():
		dst = s.paint(dst, red, []byte("(error) "), v.Str)
	case emptyNames[v.Type] != "":
		if len(v.Elems) > 0 {
			return s.appendElements(dst, v, indent)
		}
		dst = s.paint(dst, gray, []byte(emptyNames[v.Type]))
	case v.Type == '$':
		dst = quote.Append(dst, v.Str)
	case v.Type == ':':
		dst = appendInt(s.paint(dst, cyan, []byte("(integer) ")), v.Int)
	case v.Type == ',':
		dst = append(s.paint(dst, cyan, []byte("(double) ")), v.Str...)
	case v.Type == '(':
		dst = append(s.paint(dst, cyan, []byte("(big number) ")), v.Str...)
	default:
		dst = appendScalar(dst, v, "(true)", "(false)")
	}
	return append(dst, '\n')
}

// numberSigns stand behind the number of an element.
var numberSigns = map[byte]byte{'*': ')', '>': ')', '~': '~', '%': '#'}

func (s *Style) appendElements(dst []byte, v *resp.Value, indent []byte) []byte {
	step := 1
	if v.Type == '%' {
		step = 2
	}
	width := len(strconv.Itoa(len(v.Elems) / step))
	inner := append([]byte(nil), indent...)
	for range width + 2 {
		inner = append(inner, ' ')
	}
	for i := 0; i < len(v.Elems); i += step {
		if i > 0 {
			dst = append(dst, indent...)
		}
		number := strconv.Itoa(i/step + 1)
		for range width - len(number) {
			dst = append(dst, ' ')
		}
		dst = s.paint(dst, gray, []byte(number), []byte{numberSigns[v.Type]})
		dst = s.appendStandard(append(dst, ' '), &v.Elems[i], inner)
		if step == 1 {
			continue
		}
		dst = append(dst[:len(dst)-1], " => "...)
		value := &v.Elems[i+1]
		if takesLines(value) {
			dst = append(append(dst, '\n'), inner...)
		}
		dst = s.appendStandard(dst, value, inner)
	}
	return dst
}

// takesLines reports whether a reply takes more than one line in the format Standard.
func takesLines(v *resp.Value) bool {
	switch {
	case emptyNames[v.Type] == "" || len(v.Elems) == 0:
		return false
	case v.Type == '%':
		return len(v.Elems) > 2 || takesLines(&v.Elems[1])
	}
	return len(v.Elems) > 1 || takesLines(&v.Elems[0])
}
