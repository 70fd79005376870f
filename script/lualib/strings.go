package lualib

import (
	"math"
	"strconv"
	"strings"

	"kvorum/base/ascii"
	"kvorum/base/libm"
	"kvorum/script/lua"
)

var stringLibrary = lua.Library{
	"byte": stringByte, "char": stringChar, "dump": stringDump, "find": stringFind, "format": stringFormat,
	"gmatch": stringGmatch, "gsub": stringGsub, "len": stringLen, "lower": stringLower, "match": stringMatch,
	"rep": stringRep, "reverse": stringReverse, "sub": stringSub, "upper": stringUpper,
}

// relative turns a negative position, which counts from the end, into a positive one.
func relative(i, size int) int {
	if i < 0 {
		i += size + 1
	}
	return max(i, 0)
}

// placeArg returns argument n, a position in a string, which has 64 bits. The argument may be absent.
func placeArg(args []lua.Value, n, otherwise int) (int, error) {
	if lua.Arg(args, n).IsNil() {
		return otherwise, nil
	}
	f, err := lua.NumberArg(args, n)
	return libm.ToInt(f), err
}

// span reads two positions behind a string and returns the part that they mean.
func span(args []lua.Value, s string, from, to int) (string, error) {
	from, err := placeArg(args, 2, from)
	if err != nil {
		return "", err
	}
	if to, err = placeArg(args, 3, to); err != nil {
		return "", err
	}
	from, to = max(relative(from, len(s)), 1), min(relative(to, len(s)), len(s))
	if from > to {
		return "", nil
	}
	return s[from-1 : to], nil
}

func stringByte(t *lua.Thread, args []lua.Value) error {
	s, err := lua.TextArg(args, 1)
	if err != nil {
		return err
	}
	from, err := placeArg(args, 2, 1)
	if err != nil {
		return err
	}
	part, err := span(args, s, 1, relative(from, len(s)))
	if err != nil {
		return err
	}
	if len(part) > resultsMax {
		return t.Errorf("string slice too long")
	}
	t.Ret = t.Ret[:0]
	for i := range len(part) {
		t.Ret = append(t.Ret, lua.Number(float64(part[i])))
	}
	return nil
}

func stringChar(t *lua.Thread, args []lua.Value) error {
	b := make([]byte, len(args))
	for i := range args {
		n, err := lua.IntArg(args, i+1)
		if err != nil {
			return err
		}
		if n < 0 || n > 255 {
			return lua.BadArgument(i+1, "invalid value")
		}
		b[i] = byte(n)
	}
	return t.Give1(lua.Bytes(b))
}

// stringDump returns the beginning of compiled code, which load refuses as it would refuse all of it.
func stringDump(t *lua.Thread, args []lua.Value) error {
	f := lua.Arg(args, 1)
	switch {
	case f.Kind() != lua.KindFunction:
		return lua.WrongKind(args, 1, "function")
	case !f.InLua():
		return t.Errorf("unable to dump given function")
	}
	return t.Give1(lua.Text("\x1bLuaQ"))
}

func stringLen(t *lua.Thread, args []lua.Value) error {
	s, err := lua.TextArg(args, 1)
	if err != nil {
		return err
	}
	return t.Give1(lua.Number(float64(len(s))))
}

// mapBytes gives a string with every byte replaced.
func mapBytes(t *lua.Thread, args []lua.Value, to func(c byte) byte) error {
	s, err := lua.TextArg(args, 1)
	if err != nil {
		return err
	}
	if err := t.Step(len(s) >> 3); err != nil {
		return err
	}
	b := []byte(s)
	for i, c := range b {
		b[i] = to(c)
	}
	return t.Give1(lua.Bytes(b))
}

func stringLower(t *lua.Thread, args []lua.Value) error {
	return mapBytes(t, args, func(c byte) byte {
		if c >= 'A' && c <= 'Z' {
			return c + 'a' - 'A'
		}
		return c
	})
}

func stringUpper(t *lua.Thread, args []lua.Value) error {
	return mapBytes(t, args, func(c byte) byte {
		if c >= 'a' && c <= 'z' {
			return c - 'a' + 'A'
		}
		return c
	})
}

func stringRep(t *lua.Thread, args []lua.Value) error {
	s, err := lua.TextArg(args, 1)
	if err != nil {
		return err
	}
	n, err := lua.IntArg(args, 2)
	if err != nil {
		return err
	}
	if n <= 0 || s == "" {
		return t.Give1(lua.Text(""))
	}
	if n > lua.TextMax {
		n = lua.TextMax + 1 // the product below fits into an int
	}
	if err := t.ReserveString(len(s) * n); err != nil {
		return err
	}
	if err := t.Step(len(s) * n >> 6); err != nil {
		return err
	}
	return t.Give1(lua.Text(strings.Repeat(s, n)))
}

func stringReverse(t *lua.Thread, args []lua.Value) error {
	s, err := lua.TextArg(args, 1)
	if err != nil {
		return err
	}
	if err := t.Step(len(s) >> 3); err != nil {
		return err
	}
	b := make([]byte, len(s))
	for i := range b {
		b[i] = s[len(s)-1-i]
	}
	return t.Give1(lua.Bytes(b))
}

func stringSub(t *lua.Thread, args []lua.Value) error {
	s, err := lua.TextArg(args, 1)
	if err != nil {
		return err
	}
	if _, err := lua.NumberArg(args, 2); err != nil {
		return err
	}
	part, err := span(args, s, 1, -1)
	if err != nil {
		return err
	}
	return t.Give1(lua.Text(part))
}

// format is one conversion of string.format, such as "%-8.3f".
type format struct {
	left, plus, space, alt, zero bool
	width, precision             int // precision -1: none
	verb                         byte
}

// parseFormat reads a conversion behind its '%' and returns the rest of the text.
func parseFormat(t *lua.Thread, s string) (f format, rest string, err error) {
	f.precision = -1
	flags := 0
	for ; len(s) > 0 && strings.IndexByte("-+ #0", s[0]) >= 0; s = s[1:] {
		switch s[0] {
		case '-':
			f.left = true
		case '+':
			f.plus = true
		case ' ':
			f.space = true
		case '#':
			f.alt = true
		case '0':
			f.zero = true
		}
		flags++
		if flags > 5 {
			return f, s, t.Errorf("invalid format (repeated flags)")
		}
	}
	number := func() (n int) {
		for i := 0; i < 2 && len(s) > 0 && isDigit(s[0]); i++ {
			n, s = n*10+int(s[0]-'0'), s[1:]
		}
		return n
	}
	f.width = number()
	if strings.HasPrefix(s, ".") {
		s = s[1:]
		f.precision = number()
	}
	if len(s) > 0 && isDigit(s[0]) {
		return f, s, t.Errorf("invalid format (width or precision too long)")
	}
	if len(s) > 0 {
		f.verb, s = s[0], s[1:]
	}
	return f, s, nil
}

// pad appends a text with the sign and the width of the conversion.
func (f *format) pad(dst []byte, sign, text string, zeros bool) []byte {
	gap := f.width - len(sign) - len(text)
	switch {
	case gap <= 0:
		return append(append(dst, sign...), text...)
	case f.left:
		dst = append(append(dst, sign...), text...)
		return append(dst, strings.Repeat(" ", gap)...)
	case zeros && f.zero:
		dst = append(append(dst, sign...), strings.Repeat("0", gap)...)
		return append(dst, text...)
	}
	dst = append(dst, strings.Repeat(" ", gap)...)
	return append(append(dst, sign...), text...)
}

func (f *format) signOf(negative bool) string {
	switch {
	case negative:
		return "-"
	case f.plus:
		return "+"
	case f.space:
		return " "
	}
	return ""
}

// integer appends a number for the verbs d, i, u, o, x and X.
func (f *format) integer(dst []byte, n int64) []byte {
	sign, text := "", ""
	switch f.verb {
	case 'd', 'i':
		sign = f.signOf(n < 0)
		u := uint64(n)
		if n < 0 {
			u = -u
		}
		text = strconv.FormatUint(u, 10)
	case 'u':
		text = strconv.FormatUint(uint64(n), 10)
	case 'o':
		text = strconv.FormatUint(uint64(n), 8)
		if f.alt && n != 0 {
			text = "0" + text
		}
	default:
		text = strconv.FormatUint(uint64(n), 16)
		if f.alt && n != 0 {
			sign = "0x"
		}
		if f.verb == 'X' {
			sign, text = strings.ToUpper(sign), strings.ToUpper(text)
		}
	}
	if f.precision == 0 && n == 0 {
		text = ""
	}
	if missing := f.precision - len(text); missing > 0 {
		text = strings.Repeat("0", missing) + text
	}
	return f.pad(dst, sign, text, f.precision < 0)
}

// float appends a number for the verbs e, E, f, g and G.
func (f *format) float(dst []byte, n float64) []byte {
	sign := f.signOf(math.Signbit(n))
	upper := f.verb == 'E' || f.verb == 'G'
	if math.IsNaN(n) || math.IsInf(n, 0) {
		text := "nan"
		if math.IsInf(n, 0) {
			text = "inf"
		}
		if upper {
			text = strings.ToUpper(text)
		}
		return f.pad(dst, sign, text, false)
	}
	precision := f.precision
	if precision < 0 {
		precision = 6
	}
	if f.verb|0x20 == 'g' {
		precision = max(precision, 1)
	}
	text := strconv.FormatFloat(math.Abs(n), f.verb, precision, 64)
	if f.alt {
		text = keepPoint(text, f.verb|0x20 == 'g', precision)
	}
	return f.pad(dst, sign, text, true)
}

// keepPoint does what the flag '#' demands: there is a decimal point, and %g keeps zeros at the end.
func keepPoint(text string, general bool, precision int) string {
	mantissa, exponent := text, ""
	if i := strings.IndexAny(text, "eE"); i >= 0 {
		mantissa, exponent = text[:i], text[i:]
	}
	if !strings.Contains(mantissa, ".") {
		mantissa += "."
	}
	if general {
		digits := len(strings.TrimLeft(strings.Replace(mantissa, ".", "", 1), "0"))
		mantissa += strings.Repeat("0", max(precision-max(digits, 1), 0))
	}
	return mantissa + exponent
}

func stringFormat(t *lua.Thread, args []lua.Value) error {
	s, err := lua.TextArg(args, 1)
	if err != nil {
		return err
	}
	var out []byte
	n := 1
	for len(s) > 0 {
		i := strings.IndexByte(s, '%')
		if i < 0 {
			out = append(out, s...)
			break
		}
		out, s = append(out, s[:i]...), s[i+1:]
		if strings.HasPrefix(s, "%") {
			out, s = append(out, '%'), s[1:]
			continue
		}
		n++
		if n > len(args) {
			return lua.BadArgument(n, "no value")
		}
		var f format
		if f, s, err = parseFormat(t, s); err != nil {
			return err
		}
		if out, err = convert(t, out, f, args, n); err != nil {
			return err
		}
		if err = t.ReserveString(len(out)); err != nil {
			return err
		}
	}
	return t.Give1(lua.Bytes(out))
}

// convert appends argument n as a conversion shows it.
func convert(t *lua.Thread, out []byte, f format, args []lua.Value, n int) ([]byte, error) {
	switch f.verb {
	case 'c':
		c, err := lua.IntArg(args, n)
		return append(out, ascii.CString(f.pad(nil, "", string([]byte{byte(c)}), false))...), err
	case 'd', 'i':
		x, err := lua.NumberArg(args, n)
		return f.integer(out, int64(libm.ToInt(x))), err
	case 'o', 'u', 'x', 'X':
		x, err := lua.NumberArg(args, n)
		return f.integer(out, int64(libm.ToUint(x))), err
	case 'e', 'E', 'f', 'g', 'G':
		x, err := lua.NumberArg(args, n)
		return f.float(out, x), err
	case 'q':
		s, err := lua.TextArg(args, n)
		return appendQuoted(out, s), err
	case 's':
		s, err := lua.TextArg(args, n)
		if err != nil {
			return out, err
		}
		if f.precision >= 0 {
			s = s[:min(f.precision, len(s))]
		} else if len(s) >= 100 {
			return append(out, s...), nil // longer than any width
		}
		return f.pad(out, "", ascii.CString(s), false), nil
	}
	verb := ""
	if f.verb != 0 {
		verb = string([]byte{f.verb})
	}
	return out, t.Errorf("invalid option '%" + verb + "' to 'format'")
}

// appendQuoted appends a string so that Lua can read it back.
func appendQuoted(out []byte, s string) []byte {
	out = append(out, '"')
	for i := range len(s) {
		switch c := s[i]; c {
		case '"', '\\', '\n':
			out = append(out, '\\', c)
		case '\r':
			out = append(out, `\r`...)
		case 0:
			out = append(out, `\000`...)
		default:
			out = append(out, c)
		}
	}
	return append(out, '"')
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }
