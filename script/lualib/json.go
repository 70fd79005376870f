package lualib

import (
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"kvorum/base/ascii"
	"kvorum/base/libm"
	"kvorum/base/num"
	"kvorum/script/lua"
	"kvorum/script/lua/number"
)

// Library cjson, with the behaviour of version 2.1.0.

// JSONNull is the value of a null in a document.
var JSONNull = lua.Opaque(&lua.Userdata{Name: "userdata: (nil)"})

type jsonSettings struct {
	sparseConvert           bool
	sparseRatio, sparseSafe int
	encodeDepth             int
	decodeDepth             int
	precision               int
	keepBuffer              bool
	encodeInvalid           jsonInvalid
	decodeInvalid           bool
	markArrays              bool // decoded arrays get a metatable with jsonArrayMark

	buffer []byte // memory for the next document that is encoded; nil while it is in use
}

// jsonArrayMark is the field of a metatable by which a table is encoded as an array, even an empty one (Redis 8).
const jsonArrayMark = "__is_cjson_array"

// jsonBufferMax is the largest buffer in bytes that is kept for the next document.
const jsonBufferMax = 64 << 10

// jsonInvalid says what becomes of numbers that JSON does not have.
type jsonInvalid uint8

const (
	invalidRefused jsonInvalid = iota
	invalidWritten
	invalidNull
)

func defaultJSON() jsonSettings {
	return jsonSettings{sparseRatio: 2, sparseSafe: 10, encodeDepth: 1000, decodeDepth: 1000, precision: 14, keepBuffer: true, decodeInvalid: true}
}

func fillJSON(t *lua.Table, s *jsonSettings) {
	lua.Library{
		"encode": func(t *lua.Thread, args []lua.Value) error {
			if len(args) != 1 {
				return lua.BadArgument(1, "expected 1 argument")
			}
			e := jsonEncoder{t: t, s: s, out: s.buffer[:0]}
			s.buffer = nil
			if err := e.value(args[0], 0); err != nil {
				return err
			}
			if cap(e.out) <= jsonBufferMax {
				s.buffer = e.out
			}
			return t.Give1(lua.Bytes(e.out))
		},
		"decode": func(t *lua.Thread, args []lua.Value) error {
			if len(args) != 1 {
				return lua.BadArgument(1, "expected 1 argument")
			}
			text, err := lua.TextArg(args, 1)
			if err != nil {
				return err
			}
			if err := t.Step(len(text) >> 3); err != nil {
				return err
			}
			d := jsonDecoder{t: t, s: s, in: text}
			v, err := d.document()
			if err != nil {
				return err
			}
			return t.Give1(v)
		},
		"new": func(t *lua.Thread, _ []lua.Value) error {
			other, own := lua.NewTable(0, 16), defaultJSON()
			fillJSON(other, &own)
			return t.Give1(other.Value())
		},
		"encode_sparse_array": func(t *lua.Thread, args []lua.Value) error {
			if err := setBool(args, 1, &s.sparseConvert); err != nil {
				return err
			}
			if err := setInt(args, 2, 0, math.MaxInt32, &s.sparseRatio); err != nil {
				return err
			}
			if err := setInt(args, 3, 0, math.MaxInt32, &s.sparseSafe); err != nil {
				return err
			}
			return t.Give(lua.Bool(s.sparseConvert), lua.Number(float64(s.sparseRatio)), lua.Number(float64(s.sparseSafe)))
		},
		"encode_max_depth":           intSetting(&s.encodeDepth, 1, math.MaxInt32),
		"decode_max_depth":           intSetting(&s.decodeDepth, 1, math.MaxInt32),
		"encode_number_precision":    intSetting(&s.precision, 1, 14),
		"encode_keep_buffer":         boolSetting(&s.keepBuffer),
		"decode_invalid_numbers":     boolSetting(&s.decodeInvalid),
		"decode_array_with_array_mt": boolSetting(&s.markArrays),
		"encode_invalid_numbers":     s.setInvalid,
	}.Into(t)
	t.SetText("null", JSONNull)
	t.SetText("_NAME", lua.Text("cjson"))
	t.SetText("_VERSION", lua.Text("2.1.0"))
}

func setBool(args []lua.Value, n int, to *bool) error {
	switch v := lua.Arg(args, n); v.Kind() {
	case lua.KindNil:
	case lua.KindBool:
		*to = v.Truth()
	case lua.KindString:
		if s := v.Raw(); s == "on" || s == "off" {
			*to = s == "on"
			return nil
		}
		return lua.BadArgument(n, "invalid option '"+v.Raw()+"'")
	default:
		return lua.WrongKind(args, n, "string")
	}
	return nil
}

func setInt(args []lua.Value, n, low, high int, to *int) error {
	if lua.Arg(args, n).IsNil() {
		return nil
	}
	i, err := lua.IntArg(args, n)
	if err != nil {
		return err
	}
	if i < low || i > high {
		return lua.BadArgument(n, "expected integer between "+strconv.Itoa(low)+" and "+strconv.Itoa(high))
	}
	*to = i
	return nil
}

func boolSetting(to *bool) lua.Builtin {
	return func(t *lua.Thread, args []lua.Value) error {
		err := setBool(args, 1, to)
		t.Ret = append(t.Ret[:0], lua.Bool(*to))
		return err
	}
}

func intSetting(to *int, low, high int) lua.Builtin {
	return func(t *lua.Thread, args []lua.Value) error {
		err := setInt(args, 1, low, high, to)
		t.Ret = append(t.Ret[:0], lua.Number(float64(*to)))
		return err
	}
}

func (s *jsonSettings) setInvalid(t *lua.Thread, args []lua.Value) error {
	if v, ok := lua.Arg(args, 1).Str(); ok && v == "null" {
		s.encodeInvalid = invalidNull
	} else {
		on := s.encodeInvalid == invalidWritten
		if err := setBool(args, 1, &on); err != nil {
			return err
		}
		if !lua.Arg(args, 1).IsNil() {
			s.encodeInvalid = invalidRefused
			if on {
				s.encodeInvalid = invalidWritten
			}
		}
	}
	if s.encodeInvalid == invalidNull {
		return t.Give1(lua.Text("null"))
	}
	return t.Give1(lua.Bool(s.encodeInvalid == invalidWritten))
}

type jsonEncoder struct {
	t   *lua.Thread
	s   *jsonSettings
	out []byte
}

func (e *jsonEncoder) refuse(v lua.Value, why string) error {
	return e.t.Errorf("Cannot serialise " + v.Kind().String() + ": " + why)
}

func (e *jsonEncoder) value(v lua.Value, depth int) error {
	if err := e.t.ReserveString(len(e.out)); err != nil {
		return err
	}
	switch v.Kind() {
	case lua.KindString:
		e.text(v.Raw())
		return e.t.Step(len(v.Raw()) >> 3)
	case lua.KindNumber:
		return e.number(v)
	case lua.KindBool:
		e.out = strconv.AppendBool(e.out, v.Truth())
	case lua.KindNil:
		e.out = append(e.out, "null"...)
	case lua.KindTable:
		depth++
		if depth > e.s.encodeDepth {
			return e.t.Errorf("Cannot serialise, excessive nesting (" + strconv.Itoa(depth) + ")")
		}
		if err := e.t.Step(1); err != nil {
			return err
		}
		if meta := v.Table().Metatable(); meta != nil && meta.GetText(jsonArrayMark).Truth() {
			return e.array(v.Table(), v.Table().Len(), depth)
		}
		n, err := e.arrayLen(v.Table())
		if err != nil {
			return err
		}
		if n > 0 {
			return e.array(v.Table(), n, depth)
		}
		return e.object(v.Table(), depth)
	default:
		if !lua.Equal(v, JSONNull) {
			return e.refuse(v, "type not supported")
		}
		e.out = append(e.out, "null"...)
	}
	return nil
}

func (e *jsonEncoder) number(v lua.Value) error {
	if math.IsNaN(v.Float()) || math.IsInf(v.Float(), 0) {
		switch e.s.encodeInvalid {
		case invalidRefused:
			return e.refuse(v, "must not be NaN or Inf")
		case invalidNull:
			e.out = append(e.out, "null"...)
			return nil
		}
		if math.IsNaN(v.Float()) {
			e.out = append(e.out, "nan"...)
			return nil
		}
	}
	if e.s.precision == 14 {
		e.out = number.Append(e.out, v.Float())
	} else {
		e.out = strconv.AppendFloat(e.out, v.Float(), 'g', e.s.precision, 64)
	}
	return nil
}

// jsonEscaped are the bytes that a string in a document cannot have as they are.
var jsonEscaped = func() (t [256]bool) {
	for c := range 256 {
		t[c] = c < ' ' || c == '"' || c == '\\' || c == '/' || c == 127
	}
	return t
}()

const hexDigits = "0123456789abcdef"

func (e *jsonEncoder) text(s string) {
	e.out = append(e.out, '"')
	from := 0
	for i := range len(s) {
		c := s[i]
		if !jsonEscaped[c] {
			continue
		}
		e.out = append(e.out, s[from:i]...)
		from = i + 1
		if at := strings.IndexByte("\b\t\n\f\r\"\\/", c); at >= 0 {
			e.out = append(e.out, '\\', "btnfr\"\\/"[at])
		} else {
			e.out = append(e.out, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&15])
		}
	}
	e.out = append(append(e.out, s[from:]...), '"')
}

// arrayLen returns the highest key if the table counts as an array, else 0.
func (e *jsonEncoder) arrayLen(tab *lua.Table) (int, error) {
	highest, items := 0.0, 0
	for at, k, _ := tab.Entry(0); at > 0; at, k, _ = tab.Entry(at) {
		if !k.IsNumber() || k.Float() < 1 || math.Floor(k.Float()) != k.Float() {
			return 0, nil
		}
		highest = max(highest, k.Float())
		items++
	}
	if ratio := e.s.sparseRatio; ratio > 0 && highest > float64(items*ratio) && highest > float64(e.s.sparseSafe) {
		if !e.s.sparseConvert {
			return 0, e.refuse(tab.Value(), "excessively sparse array")
		}
		return 0, nil
	}
	return libm.ToInt(highest), nil
}

func (e *jsonEncoder) array(tab *lua.Table, n, depth int) error {
	e.out = append(e.out, '[')
	for i := 1; i <= n; i++ {
		if i > 1 {
			e.out = append(e.out, ',')
		}
		if err := e.value(tab.GetNumber(float64(i)), depth); err != nil {
			return err
		}
		if i&3 == 0 {
			if err := e.t.Step(1); err != nil {
				return err
			}
		}
	}
	e.out = append(e.out, ']')
	return nil
}

func (e *jsonEncoder) object(tab *lua.Table, depth int) error {
	e.out = append(e.out, '{')
	first := true
	for at, k, v := tab.Entry(0); at > 0; at, k, v = tab.Entry(at) {
		if !first {
			e.out = append(e.out, ',')
		}
		first = false
		switch k.Kind() {
		case lua.KindString:
			e.text(k.Raw())
		case lua.KindNumber:
			e.out = append(e.out, '"')
			if err := e.number(k); err != nil {
				return err
			}
			e.out = append(e.out, '"')
		default:
			return e.refuse(k, "table key must be a number or string")
		}
		e.out = append(e.out, ':')
		if err := e.value(v, depth); err != nil {
			return err
		}
	}
	e.out = append(e.out, '}')
	return nil
}

// jsonToken is a kind of token of a document, or what is wrong with it.
type jsonToken uint8

const (
	jsonObject jsonToken = iota
	jsonObjectEnd
	jsonArray
	jsonArrayEnd
	jsonString
	jsonNumber
	jsonBool
	jsonNull
	jsonColon
	jsonComma
	jsonEnd
	badToken
	badNumber
	badEscape
	badUnicode
	openString
)

// jsonTokenNames are the names of tokens in messages.
var jsonTokenNames = [...]string{"T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END", "T_STRING", "T_NUMBER", "T_BOOLEAN", "T_NULL",
	"T_COLON", "T_COMMA", "T_END", "invalid token", "invalid number", "invalid escape code", "invalid unicode escape code", "unexpected end of string"}

type jsonDecoder struct {
	t     *lua.Thread
	s     *jsonSettings
	in    string
	at    int
	depth int

	token jsonToken
	start int       // where the token begins
	text  string    // value of a jsonString
	v     lua.Value // value of a number, a boolean or a null

	keys      [jsonKeys]lua.Value // names of members that came before
	arrayMeta *lua.Table          // see arrayMetatable
}

// jsonKeys is how many names of members are remembered: documents repeat them again and again.
const jsonKeys = 32

// key returns the present string as the name of a member.
func (d *jsonDecoder) key() lua.Value {
	s := d.text
	if s == "" {
		return lua.Text(s)
	}
	at := &d.keys[(len(s)+int(s[0])*5+int(s[len(s)-1])*3)%jsonKeys]
	if at.IsNil() || at.Raw() != s {
		*at = lua.Text(s)
	}
	return *at
}

func (d *jsonDecoder) wrong(expected string) error {
	return d.t.Errorf("Expected " + expected + " but found " + jsonTokenNames[d.token] + " at character " + strconv.Itoa(d.start+1))
}

func (d *jsonDecoder) document() (lua.Value, error) {
	if len(d.in) >= 2 && (d.in[0] == 0 || d.in[1] == 0) {
		return lua.Value{}, d.t.Errorf("JSON parser does not support UTF-16 or UTF-32")
	}
	d.next()
	v, err := d.parse()
	if err != nil {
		return v, err
	}
	d.next()
	if d.token != jsonEnd {
		return v, d.wrong("the end")
	}
	return v, nil
}

// next reads a token.
func (d *jsonDecoder) next() {
	for d.at < len(d.in) && (d.in[d.at] == ' ' || d.in[d.at] == '\t' || d.in[d.at] == '\n' || d.in[d.at] == '\r') {
		d.at++
	}
	d.start = d.at
	if d.at >= len(d.in) || d.in[d.at] == 0 {
		d.token = jsonEnd
		if d.at < len(d.in) {
			d.token = badToken
		}
		return
	}
	c, rest := d.in[d.at], d.in[d.at:]
	switch c {
	case '{':
		d.token = jsonObject
	case '}':
		d.token = jsonObjectEnd
	case '[':
		d.token = jsonArray
	case ']':
		d.token = jsonArrayEnd
	case ':':
		d.token = jsonColon
	case ',':
		d.token = jsonComma
	case '"':
		d.string()
		return
	default:
		d.word(c, rest)
		return
	}
	d.at++
}

// word reads a number or a word, which begins with c.
func (d *jsonDecoder) word(c byte, rest string) {
	switch {
	case c == '-' || isDigit(c) || c == '+' && d.s.decodeInvalid:
		d.number(rest)
	case strings.HasPrefix(rest, "true"):
		d.token, d.v, d.at = jsonBool, lua.Bool(true), d.at+4
	case strings.HasPrefix(rest, "false"):
		d.token, d.v, d.at = jsonBool, lua.Bool(false), d.at+5
	case strings.HasPrefix(rest, "null"):
		d.token, d.v, d.at = jsonNull, JSONNull, d.at+4
	case d.s.decodeInvalid && strings.IndexByte("iInN", c) >= 0 && strangeNumber(rest):
		d.number(rest)
	default:
		d.token = badToken
	}
}

// strangeNumber reports whether a number begins that JSON does not have.
func strangeNumber(s string) bool {
	s = strings.TrimPrefix(s, "-")
	if len(s) > 1 && s[0] == '0' && (s[1]|0x20 == 'x' || isDigit(s[1])) {
		return true
	}
	return len(s) >= 3 && (ascii.EqualFold(s[:3], "inf") || ascii.EqualFold(s[:3], "nan"))
}

func (d *jsonDecoder) number(s string) {
	if n, size := plainNumber(s); size > 0 {
		d.token, d.v = jsonNumber, lua.Number(n)
		d.at += size
		return
	}
	if !d.s.decodeInvalid && strangeNumber(s) {
		d.token = badNumber
		return
	}
	n, size := numberPrefix(s)
	if size == 0 {
		d.token = badNumber
		return
	}
	d.token, d.v = jsonNumber, lua.Number(n)
	d.at += size
}

// plainNumber reads a number of up to 15 digits, with or without a fraction. size is 0 if it is written in
// another way. Both parts of the division are exact, so the result is rounded only once.
func plainNumber(s string) (n float64, size int) {
	const digitsMax = 15
	i, whole, scale := 0, int64(0), 1.0
	if s[0] == '-' {
		i = 1
	}
	first := i
	for ; i < len(s) && isDigit(s[i]); i++ {
		whole = whole*10 + int64(s[i]-'0')
		if i-first >= digitsMax {
			return 0, 0
		}
	}
	if i == first || s[first] == '0' && i > first+1 {
		return 0, 0
	}
	if i < len(s) && s[i] == '.' {
		for i++; i < len(s) && isDigit(s[i]); i++ {
			whole = whole*10 + int64(s[i]-'0')
			scale *= 10
			if i-first > digitsMax {
				return 0, 0
			}
		}
	}
	if i < len(s) && (s[i] == '.' || s[i]|0x20 == 'e' || s[i]|0x20 == 'x') {
		return 0, 0
	}
	n = float64(whole) / scale
	if first > 0 {
		n = -n
	}
	return n, i
}

// numberPrefix reads the longest number at the start of a text, as strtod does.
func numberPrefix(s string) (n float64, size int) {
	const chars = "+-.()0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz" // all that occur in numbers
	return num.ScanFloat([]byte(s[:len(s)-len(strings.TrimLeft(s, chars))]))
}

func (d *jsonDecoder) string() {
	d.at++
	from := d.at
	for d.at < len(d.in) && d.in[d.at] != '"' && d.in[d.at] != '\\' && d.in[d.at] != 0 {
		d.at++
	}
	out := []byte(nil)
	for d.at < len(d.in) && d.in[d.at] != 0 {
		switch c := d.in[d.at]; c {
		case '"':
			d.token = jsonString
			if out == nil {
				d.text = d.in[from:d.at]
			} else {
				d.text = string(append(out, d.in[from:d.at]...))
			}
			d.at++
			return
		case '\\':
			out = append(out, d.in[from:d.at]...)
			if out = d.escape(out); out == nil {
				return
			}
			from = d.at
		default:
			d.at++
		}
	}
	d.token, d.start = openString, d.at
}

// escape appends what a backslash and the bytes behind it stand for; nil after an error.
func (d *jsonDecoder) escape(out []byte) []byte {
	c := byte(0)
	if d.at+1 < len(d.in) {
		c = d.in[d.at+1]
	}
	if c == 'u' {
		r, size := d.codepoint()
		if size == 0 {
			d.token, d.start = badUnicode, d.at
			return nil
		}
		d.at += size
		return utf8.AppendRune(append(out, ""...), r)
	}
	i := strings.IndexByte("btnfr\"\\/", c)
	if i < 0 || c == 0 {
		d.token, d.start = badEscape, d.at
		return nil
	}
	d.at += 2
	return append(out, "\b\t\n\f\r\"\\/"[i])
}

// codepoint reads an escape of four hexadecimal digits, such as \u00e4, or the two escapes of a surrogate
// pair. It returns the character and the length of what it has read, or 0, 0 if the escape is wrong.
func (d *jsonDecoder) codepoint() (r rune, size int) {
	unit := func(at int) (uint64, bool) {
		if at+6 > len(d.in) || d.in[at:at+2] != `\u` {
			return 0, false
		}
		u, err := strconv.ParseUint(d.in[at+2:at+6], 16, 16)
		return u, err == nil
	}
	u, ok := unit(d.at)
	if !ok || u >= 0xdc00 && u < 0xe000 {
		return 0, 0
	}
	if u < 0xd800 || u >= 0xe000 {
		return rune(u), 6
	}
	low, ok := unit(d.at + 6)
	if !ok || low < 0xdc00 || low >= 0xe000 {
		return 0, 0
	}
	return rune((u-0xd800)<<10 + (low - 0xdc00) + 0x10000), 12
}

func (d *jsonDecoder) descend() error {
	d.depth++
	if d.depth > d.s.decodeDepth {
		return d.t.Errorf("Found too many nested data structures (" + strconv.Itoa(d.depth) + ") at character " + strconv.Itoa(d.at))
	}
	return d.t.Step(1)
}

// parse returns the value that begins with the present token.
func (d *jsonDecoder) parse() (lua.Value, error) {
	switch d.token {
	case jsonString:
		return lua.Text(d.text), nil
	case jsonNumber, jsonBool, jsonNull:
		return d.v, nil
	case jsonArray:
		return d.array()
	case jsonObject:
		return d.object()
	}
	return lua.Value{}, d.wrong("value")
}

// arrayMetatable returns the metatable that the arrays of the document share.
func (d *jsonDecoder) arrayMetatable() *lua.Table {
	if d.arrayMeta == nil {
		d.arrayMeta = lua.NewTable(0, 1)
		d.arrayMeta.SetText(jsonArrayMark, lua.Bool(true))
		d.arrayMeta.ReadOnly = true
	}
	return d.arrayMeta
}

func (d *jsonDecoder) array() (lua.Value, error) {
	if err := d.descend(); err != nil {
		return lua.Value{}, err
	}
	tab := lua.NewTable(0, 0)
	if d.s.markArrays {
		tab.SetMetatable(d.arrayMetatable())
	}
	d.next()
	if d.token == jsonArrayEnd {
		d.depth--
		return tab.Value(), nil
	}
	for i := 1; ; i++ {
		v, err := d.parse()
		if err != nil {
			return v, err
		}
		tab.SetIndex(i, v)
		d.next()
		if d.token == jsonArrayEnd {
			d.depth--
			return tab.Value(), nil
		}
		if d.token != jsonComma {
			return lua.Value{}, d.wrong("comma or array end")
		}
		d.next()
	}
}

func (d *jsonDecoder) object() (lua.Value, error) {
	if err := d.descend(); err != nil {
		return lua.Value{}, err
	}
	tab := lua.NewTable(0, 0)
	d.next()
	if d.token == jsonObjectEnd {
		d.depth--
		return tab.Value(), nil
	}
	for {
		if d.token != jsonString {
			return lua.Value{}, d.wrong("object key string")
		}
		key := d.key()
		d.next()
		if d.token != jsonColon {
			return lua.Value{}, d.wrong("colon")
		}
		d.next()
		v, err := d.parse()
		if err != nil {
			return v, err
		}
		tab.Set(key, v)
		d.next()
		if d.token == jsonObjectEnd {
			d.depth--
			return tab.Value(), nil
		}
		if d.token != jsonComma {
			return lua.Value{}, d.wrong("comma or object end")
		}
		d.next()
	}
}
