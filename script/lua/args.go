package lua

import (
	"strconv"

	"kvorum/base/libm"
)

// argumentError is a wrong argument of a builtin, before the name of the builtin is known.
type argumentError struct {
	n    int
	text string
}

// Error implements error.
func (e *argumentError) Error() string { return e.text }

// BadArgument returns the error of a wrong argument; n is its number from 1 on.
func BadArgument(n int, text string) error { return &argumentError{n, text} }

// nameArgument completes the error of a builtin that an instruction has called.
func (t *Thread) nameArgument(err error, fr *frame, reg uint8) error {
	e, ok := err.(*argumentError)
	if !ok {
		return err
	}
	kind, name := fr.fn.proto.nameOf(fr.pc-1, reg)
	return t.complete(e, kind, name)
}

func (t *Thread) complete(e *argumentError, kind, name string) error {
	n := e.n
	if name == "" {
		name = "?"
	}
	if kind == "method" {
		n--
		if n == 0 {
			return t.Errorf("calling '" + name + "' on bad self (" + e.text + ")")
		}
	}
	return t.Errorf("bad argument #" + strconv.Itoa(n) + " to '" + name + "' (" + e.text + ")")
}

// Arg returns an argument, nil if there is none; n counts from 1.
func Arg(args []Value, n int) Value {
	if n > len(args) {
		return Value{}
	}
	return args[n-1]
}

// WrongKind returns the error of argument n, which is no value of the wanted type.
func WrongKind(args []Value, n int, want string) error {
	have := "no value"
	if n <= len(args) {
		have = args[n-1].Kind().String()
	}
	return BadArgument(n, want+" expected, got "+have)
}

// NumberArg returns argument n as a number; a string that looks like one counts, too.
func NumberArg(args []Value, n int) (float64, error) {
	f, ok := ToNumber(Arg(args, n))
	if !ok {
		return 0, WrongKind(args, n, "number")
	}
	return f, nil
}

// IntArg returns an argument as an int of C: 32 bits, without a fraction.
func IntArg(args []Value, n int) (int, error) {
	f, err := NumberArg(args, n)
	return int(int32(libm.ToInt(f))), err
}

// IntArgOr is IntArg for an argument that may be absent or nil.
func IntArgOr(args []Value, n, otherwise int) (int, error) {
	if Arg(args, n).IsNil() {
		return otherwise, nil
	}
	return IntArg(args, n)
}

// TextArg returns argument n as a string; a number is converted as tostring does it.
func TextArg(args []Value, n int) (string, error) {
	s, ok := ToText(Arg(args, n))
	if !ok {
		return "", WrongKind(args, n, "string")
	}
	return s, nil
}

// TableArg returns argument n, which must be a table.
func TableArg(args []Value, n int) (*Table, error) {
	t := Arg(args, n).Table()
	if t == nil {
		return nil, WrongKind(args, n, "table")
	}
	return t, nil
}

// FunctionArg returns argument n, which must be a function.
func FunctionArg(args []Value, n int) (Value, error) {
	f := Arg(args, n)
	if f.Kind() != KindFunction {
		return f, WrongKind(args, n, "function")
	}
	return f, nil
}

// AnyArg returns argument n, which must be there.
func AnyArg(args []Value, n int) (Value, error) {
	if n > len(args) {
		return Value{}, BadArgument(n, "value expected")
	}
	return args[n-1], nil
}

// Give makes values the results of a builtin.
func (t *Thread) Give(values ...Value) error {
	t.Ret = append(t.Ret[:0], values...)
	return nil
}

// Give1 makes one value the result of a builtin.
func (t *Thread) Give1(v Value) error {
	t.Ret = append(t.Ret[:0], v)
	return nil
}
