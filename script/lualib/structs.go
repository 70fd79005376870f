package lualib

import (
	"math"
	"strconv"
	"strings"

	"kvorum/base/libm"
	"kvorum/script/lua"
)

// Library struct: numbers and strings in binary records.

const (
	intSizeMax  = 32 // bytes of an integer
	nativeAlign = 8
)

// layout reads a format option by option.
type layout struct {
	t      *lua.Thread
	format string
	big    bool // the most significant byte comes first
	align  int
}

func (l *layout) number(otherwise int) int {
	n, digits := 0, 0
	for len(l.format) > 0 && isDigit(l.format[0]) {
		n = min(n*10+int(l.format[0]-'0'), math.MaxInt32)
		l.format = l.format[1:]
		digits++
	}
	if digits == 0 {
		return otherwise
	}
	return n
}

// next returns the next option that stands for data, its size, and how many bytes are skipped before
// it at an offset. opt is 0 at the end.
func (l *layout) next(offset int) (opt byte, size, skip int, err error) {
	for len(l.format) > 0 {
		opt, l.format = l.format[0], l.format[1:]
		switch opt {
		case 'b', 'B', 'x':
			size = 1
		case 'h', 'H':
			size = 2
		case 'l', 'L', 'T', 'd':
			size = 8
		case 'f':
			size = 4
		case 'i', 'I':
			if size = l.number(4); size > intSizeMax {
				return 0, 0, 0, l.t.Errorf("integral size " + strconv.Itoa(size) + " is larger than limit of " + strconv.Itoa(intSizeMax))
			}
		case 'c':
			return opt, l.number(1), 0, nil
		case 's':
			return opt, 0, 0, nil
		case ' ':
			continue
		case '<', '>':
			l.big = opt == '>'
			continue
		case '!':
			l.align = l.number(nativeAlign)
			if l.align&(l.align-1) != 0 || l.align == 0 {
				return 0, 0, 0, l.t.Errorf("alignment " + strconv.Itoa(l.align) + " is not a power of 2")
			}
			continue
		default:
			return 0, 0, 0, lua.BadArgument(1, "invalid format option '"+string([]byte{opt})+"'")
		}
		if step := min(size, l.align); step > 1 {
			skip = (step - offset&(step-1)) & (step - 1)
		}
		return opt, size, skip, nil
	}
	return 0, 0, 0, nil
}

func newLayout(t *lua.Thread, args []lua.Value) (*layout, error) {
	format, err := lua.TextArg(args, 1)
	return &layout{t: t, format: format, align: 1}, err
}

// put appends a number in size bytes, of which only 8 can differ from 0.
func (l *layout) put(out []byte, n uint64, size int) []byte {
	from := len(out)
	for i := range size {
		b := byte(0)
		if i < 8 {
			b = byte(n >> (8 * i))
		}
		out = append(out, b)
	}
	if l.big {
		reverse(out[from:])
	}
	return out
}

func reverse(b []byte) {
	for i, j := 0, len(b)-1; i < j; i, j = i+1, j-1 {
		b[i], b[j] = b[j], b[i]
	}
}

func structPack(t *lua.Thread, args []lua.Value) error {
	l, err := newLayout(t, args)
	if err != nil {
		return err
	}
	args = append(args[:len(args):len(args)], lua.Value{}) // messages call a missing value nil
	var out []byte
	for n := 2; ; {
		opt, size, skip, err := l.next(len(out))
		if err != nil {
			return err
		}
		if opt == 0 {
			return t.Give1(lua.Bytes(out))
		}
		out = append(out, make([]byte, skip)...)
		switch opt {
		case 'x':
			out = append(out, 0)
			continue
		case 'c', 's':
			s, err := lua.TextArg(args, n)
			if err != nil {
				return err
			}
			if size == 0 {
				size = len(s)
			}
			if len(s) < size {
				return lua.BadArgument(n+1, "string too short")
			}
			if err := t.ReserveString(len(out) + size); err != nil {
				return err
			}
			out = append(out, s[:size]...)
			if opt == 's' {
				out = append(out, 0)
			}
		default:
			f, err := lua.NumberArg(args, n)
			if err != nil {
				return err
			}
			switch opt {
			case 'f':
				out = l.put(out, uint64(math.Float32bits(float32(f))), 4)
			case 'd':
				out = l.put(out, math.Float64bits(f), 8)
			default:
				out = l.put(out, libm.ToUint(f), size)
			}
		}
		n++
	}
}

// get reads a number of at most 8 significant bytes.
func (l *layout) get(s string, signed bool) uint64 {
	b := []byte(s)
	if l.big {
		reverse(b)
	}
	n := uint64(0)
	for i := range min(len(b), 8) {
		n |= uint64(b[i]) << (8 * i)
	}
	if shift := 64 - 8*len(b); signed && shift > 0 {
		return uint64(int64(n<<shift) >> shift)
	}
	return n
}

func structUnpack(t *lua.Thread, args []lua.Value) error {
	l, err := newLayout(t, args)
	if err != nil {
		return err
	}
	data, err := lua.TextArg(args, 2)
	if err != nil {
		return err
	}
	at, err := placeArg(args, 3, 1)
	if err != nil {
		return err
	}
	if at < 1 {
		return lua.BadArgument(3, "offset must be 1 or greater")
	}
	at--
	t.Ret = t.Ret[:0]
	for {
		opt, size, skip, err := l.next(at)
		if err != nil {
			return err
		}
		if opt == 0 {
			t.Ret = append(t.Ret, lua.Number(float64(at+1)))
			return nil
		}
		at += skip
		if opt == 'c' && size == 0 {
			last := len(t.Ret) - 1
			if last < 0 || !t.Ret[last].IsNumber() {
				return t.Errorf("format 'c0' needs a previous size")
			}
			size = libm.ToInt(t.Ret[last].Float())
			t.Ret = t.Ret[:last]
		}
		if at > len(data) || size < 0 || size > len(data)-at {
			return lua.BadArgument(2, "data string too short")
		}
		part := data[at : at+size]
		switch opt {
		case 'x':
		case 'c':
			t.Ret = append(t.Ret, lua.Text(part))
		case 's':
			end := strings.IndexByte(data[at:], 0)
			if end < 0 {
				return t.Errorf("unfinished string in data")
			}
			t.Ret = append(t.Ret, lua.Text(data[at:at+end]))
			size = end + 1
		case 'f':
			t.Ret = append(t.Ret, lua.Number(float64(math.Float32frombits(uint32(l.get(part, false))))))
		case 'd':
			t.Ret = append(t.Ret, lua.Number(math.Float64frombits(l.get(part, false))))
		case 'B', 'H', 'L', 'T', 'I':
			t.Ret = append(t.Ret, lua.Number(float64(l.get(part, false))))
		default:
			t.Ret = append(t.Ret, lua.Number(float64(int64(l.get(part, true)))))
		}
		at += size
		if len(t.Ret) > resultsMax {
			return t.Errorf("too many results")
		}
	}
}

func structSize(t *lua.Thread, args []lua.Value) error {
	l, err := newLayout(t, args)
	if err != nil {
		return err
	}
	for at := 0; ; {
		opt, size, skip, err := l.next(at)
		switch {
		case err != nil:
			return err
		case opt == 0:
			return t.Give1(lua.Number(float64(at)))
		case opt == 's':
			return lua.BadArgument(1, "option 's' has no fixed size")
		case opt == 'c' && size == 0:
			return lua.BadArgument(1, "option 'c0' has no fixed size")
		}
		at += skip + size
	}
}
