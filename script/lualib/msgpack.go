package lualib

import (
	"encoding/binary"
	"kvorum/script/lua"
	"math"
	"strconv"
)

// Library cmsgpack, with the behaviour of version 0.4.0.

const (
	packDepthMax   = 16   // tables that are nested more deeply become nil
	unpackDepthMax = 2000 // nested tables in the input
)

func openMsgpack(m *lua.Machine) {
	t := m.Open("cmsgpack", lua.Library{"pack": packValues, "unpack": unpackAll, "unpack_one": unpackOne, "unpack_limit": unpackLimit})
	t.SetText("_NAME", lua.Text("cmsgpack"))
	t.SetText("_VERSION", lua.Text("lua-cmsgpack 0.4.0"))
	t.SetText("_COPYRIGHT", lua.Text("Copyright (C) 2012, Salvatore Sanfilippo"))
	t.SetText("_DESCRIPTION", lua.Text("MessagePack C implementation for Lua"))
}

func packValues(t *lua.Thread, args []lua.Value) error {
	if len(args) == 0 {
		return lua.BadArgument(0, "MessagePack pack needs input.")
	}
	var out []byte
	var err error
	for _, v := range args {
		if out, err = pack(t, out, v, 0); err != nil {
			return err
		}
	}
	return t.Give1(lua.Bytes(out))
}

// sized appends the header of something of n elements: small|n for few, else the first of the codes
// whose length field is large enough; they have fields of 1 (if codes[0] is not 0), 2 and 4 bytes.
func sized(out []byte, n int, small byte, smallMax int, codes [3]byte) []byte {
	switch {
	case n <= smallMax:
		return append(out, small|byte(n))
	case n <= math.MaxUint8 && codes[0] != 0:
		return append(out, codes[0], byte(n))
	case n <= math.MaxUint16:
		return binary.BigEndian.AppendUint16(append(out, codes[1]), uint16(n))
	}
	return binary.BigEndian.AppendUint32(append(out, codes[2]), uint32(n))
}

func pack(t *lua.Thread, out []byte, v lua.Value, depth int) ([]byte, error) {
	switch v.Kind() {
	case lua.KindString:
		s := v.Raw()
		if err := t.ReserveString(len(out) + len(s)); err != nil {
			return out, err
		}
		if err := t.Step(len(s) >> 6); err != nil {
			return out, err
		}
		return append(sized(out, len(s), 0xa0, 31, [3]byte{0xd9, 0xda, 0xdb}), s...), nil
	case lua.KindNumber:
		return packNumber(out, v.Float()), nil
	case lua.KindBool:
		return append(out, 0xc2+byte(v.Float())), nil
	case lua.KindTable:
		if depth < packDepthMax {
			return packTable(t, out, v.Table(), depth+1)
		}
	}
	return append(out, 0xc0), nil
}

func packNumber(out []byte, f float64) []byte {
	if math.Floor(f) != f || f < math.MinInt64 || f >= math.MaxInt64 {
		if s := float32(f); float64(s) == f {
			return binary.BigEndian.AppendUint32(append(out, 0xca), math.Float32bits(s))
		}
		return binary.BigEndian.AppendUint64(append(out, 0xcb), math.Float64bits(f))
	}
	n := int64(f)
	switch {
	case n >= -32 && n <= math.MaxInt8:
		return append(out, byte(n))
	case n >= 0 && n <= math.MaxUint8:
		return append(out, 0xcc, byte(n))
	case n >= 0 && n <= math.MaxUint16:
		return binary.BigEndian.AppendUint16(append(out, 0xcd), uint16(n))
	case n >= 0 && n <= math.MaxUint32:
		return binary.BigEndian.AppendUint32(append(out, 0xce), uint32(n))
	case n >= 0:
		return binary.BigEndian.AppendUint64(append(out, 0xcf), uint64(n))
	case n >= math.MinInt8:
		return append(out, 0xd0, byte(n))
	case n >= math.MinInt16:
		return binary.BigEndian.AppendUint16(append(out, 0xd1), uint16(n))
	case n >= math.MinInt32:
		return binary.BigEndian.AppendUint32(append(out, 0xd2), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(out, 0xd3), uint64(n))
}

func packTable(t *lua.Thread, out []byte, tab *lua.Table, depth int) ([]byte, error) {
	items, highest, array := 0, 0.0, true
	for k, _, _ := tab.Next(lua.Value{}); !k.IsNil(); k, _, _ = tab.Next(k) {
		if !k.IsNumber() || k.Float() <= 0 || math.Floor(k.Float()) != k.Float() {
			array = false
		}
		highest = max(highest, k.Float())
		items++
	}
	if err := t.Step(items); err != nil {
		return out, err
	}
	var err error
	if array && highest == float64(items) {
		out = sized(out, items, 0x90, 15, [3]byte{0, 0xdc, 0xdd})
		for i := 1; i <= items && err == nil; i++ {
			out, err = pack(t, out, tab.GetNumber(float64(i)), depth)
		}
		return out, err
	}
	out = sized(out, items, 0x80, 15, [3]byte{0, 0xde, 0xdf})
	for k, v, _ := tab.Next(lua.Value{}); !k.IsNil() && err == nil; k, v, _ = tab.Next(k) {
		if out, err = pack(t, out, k, depth); err == nil {
			out, err = pack(t, out, v, depth)
		}
	}
	return out, err
}

func unpackAll(t *lua.Thread, args []lua.Value) error { return unpackMany(t, args, 0, 0) }

func unpackOne(t *lua.Thread, args []lua.Value) error {
	offset, err := lua.IntArgOr(args, 2, 0)
	if err != nil {
		return err
	}
	return unpackMany(t, args, 1, offset)
}

func unpackLimit(t *lua.Thread, args []lua.Value) error {
	limit, err := lua.IntArg(args, 2)
	if err != nil {
		return err
	}
	offset, err := lua.IntArgOr(args, 3, 0)
	if err != nil {
		return err
	}
	return unpackMany(t, args, limit, offset)
}

// unpackMany gives up to limit values (all if limit and offset are 0) from an offset on. With a limit
// the first result is the offset behind them, -1 at the end.
func unpackMany(t *lua.Thread, args []lua.Value, limit, offset int) error {
	s, err := lua.TextArg(args, 1)
	if err != nil {
		return err
	}
	if limit < 0 || offset < 0 {
		return t.Errorf("Invalid request to unpack with offset of " + strconv.Itoa(offset) + " and limit of " + strconv.Itoa(len(s)) + ".")
	}
	if offset > len(s) {
		return t.Errorf("Start offset " + strconv.Itoa(offset) + " greater than input length " + strconv.Itoa(len(s)) + ".")
	}
	all := limit == 0 && offset == 0
	if all {
		limit = math.MaxInt32
	}
	u := unpacker{t: t, in: s, at: offset}
	values := []lua.Value{{}}
	for n := 0; u.at < len(s) && n < limit; n++ {
		v, err := u.value(0)
		if err != nil {
			return err
		}
		if len(values) > resultsMax {
			return t.Errorf("too many values in input")
		}
		values = append(values, v)
	}
	if all {
		return t.Give(values[1:]...)
	}
	values[0] = lua.Number(float64(u.at))
	if u.at == len(s) {
		values[0] = lua.Number(-1)
	}
	return t.Give(values...)
}

type unpacker struct {
	t  *lua.Thread
	in string
	at int
}

func (u *unpacker) take(n int) (string, error) {
	if n < 0 || n > len(u.in)-u.at {
		return "", u.t.Errorf("Missing bytes in input.")
	}
	u.at += n
	return u.in[u.at-n : u.at], nil
}

// number reads an integer of n bytes, the most significant one first.
func (u *unpacker) number(n int) (v uint64, err error) {
	s, err := u.take(n)
	for i := range len(s) {
		v = v<<8 | uint64(s[i])
	}
	return v, err
}

func (u *unpacker) value(depth int) (lua.Value, error) {
	if depth > unpackDepthMax {
		return lua.Value{}, u.t.Errorf("Bad data format in input.")
	}
	head, err := u.number(1)
	if err != nil {
		return lua.Value{}, err
	}
	c := byte(head)
	switch {
	case c <= 0x7f:
		return lua.Number(float64(c)), nil
	case c >= 0xe0:
		return lua.Number(float64(int8(c))), nil
	case c <= 0x8f:
		return u.mapping(int(c&15), depth)
	case c <= 0x9f:
		return u.list(int(c&15), depth)
	case c <= 0xbf:
		return u.text(int(c & 31))
	case c == 0xc0:
		return lua.Value{}, nil
	case c == 0xc2, c == 0xc3:
		return lua.Bool(c == 0xc3), nil
	}
	width := func(base byte) int { return 1 << (c - base) }
	switch {
	case c >= 0xc4 && c <= 0xc6:
		n, err := u.number(width(0xc4))
		if err != nil {
			return lua.Value{}, err
		}
		return u.text(int(n))
	case c >= 0xd9 && c <= 0xdb:
		n, err := u.number(width(0xd9))
		if err != nil {
			return lua.Value{}, err
		}
		return u.text(int(n))
	case c == 0xca:
		n, err := u.number(4)
		return lua.Number(float64(math.Float32frombits(uint32(n)))), err
	case c == 0xcb:
		n, err := u.number(8)
		return lua.Number(math.Float64frombits(n)), err
	case c >= 0xcc && c <= 0xcf:
		n, err := u.number(width(0xcc))
		return lua.Number(float64(n)), err
	case c >= 0xd0 && c <= 0xd3:
		size := width(0xd0)
		n, err := u.number(size)
		shift := 64 - 8*size
		return lua.Number(float64(int64(n<<shift) >> shift)), err
	case c == 0xdc, c == 0xdd:
		n, err := u.number(2 * width(0xdc))
		if err != nil {
			return lua.Value{}, err
		}
		return u.list(int(n), depth)
	case c == 0xde, c == 0xdf:
		n, err := u.number(2 * width(0xde))
		if err != nil {
			return lua.Value{}, err
		}
		return u.mapping(int(n), depth)
	}
	return lua.Value{}, u.t.Errorf("Bad data format in input.")
}

func (u *unpacker) text(n int) (lua.Value, error) {
	s, err := u.take(n)
	return lua.Text(s), err
}

func (u *unpacker) list(n, depth int) (lua.Value, error) {
	tab := lua.NewTable(0, 0)
	for i := 1; i <= n; i++ {
		v, err := u.value(depth + 1)
		if err != nil {
			return v, err
		}
		tab.SetIndex(i, v)
	}
	return tab.Value(), u.t.Step(n)
}

func (u *unpacker) mapping(n, depth int) (lua.Value, error) {
	tab := lua.NewTable(0, 0)
	for range n {
		k, err := u.value(depth + 1)
		if err != nil {
			return k, err
		}
		v, err := u.value(depth + 1)
		if err != nil {
			return v, err
		}
		if err := u.t.SetRaw(tab, k, v); err != nil {
			return lua.Value{}, err
		}
	}
	return tab.Value(), u.t.Step(n)
}
