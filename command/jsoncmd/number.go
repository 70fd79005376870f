package jsoncmd

import (
	"math"
	"math/big"
	"slices"

	"kvorum/command"
	"kvorum/data/ds/jsondoc"
	"kvorum/data/ds/jsonpath"
)

// arithmetic is an operation on the numbers at a path. Two integers give an integer; all else gives a double.
type arithmetic struct {
	update
	onInts   func(a, b int64) (result int64, ok bool) // ok is false on overflow
	onFloats func(a, b float64) float64
	onBig    func(z, a, b *big.Int) *big.Int // nil as the result stands for an overflow
}

const numpowby = "json.numpowby"

var (
	numincrbySpec = arithmeticRow("json.numincrby", "Adds a number to the numbers at a path.",
		addInts, func(a, b float64) float64 { return a + b }, (*big.Int).Add)
	nummultbySpec = arithmeticRow("json.nummultby", "Multiplies the numbers at a path by a number.",
		multiplyInts, func(a, b float64) float64 { return a * b }, (*big.Int).Mul)
	numpowbySpec = arithmeticRow(numpowby, "Raises the numbers at a path to a power.",
		raiseInts, math.Pow, raiseBig)
)

func arithmeticRow(name, summary string, onInts func(a, b int64) (int64, bool), onFloats func(a, b float64) float64,
	onBig func(z, a, b *big.Int) *big.Int) *command.Spec {
	u := update{event: name, accepts: jsondoc.Kind.IsNumber, none: errNoPath + " or does not contains a number"}
	op := &arithmetic{u, onInts, onFloats, onBig}
	return row(op.run, command.Spec{
		Name: name, Summary: summary, Complexity: perMatch,
		Arity: 4, Flags: command.Write, Args: []command.Arg{argKey, argPath, {Name: "number", Type: "double"}},
	})
}

func addInts(a, b int64) (sum int64, ok bool) { return a + b, (a+b > a) == (b > 0) }

func multiplyInts(a, b int64) (product int64, ok bool) {
	return a * b, a == 0 || a*b/a == b && (a != -1 || b != math.MinInt64)
}

// raiseInts squares and multiplies. In Redis, the exponent is an unsigned integer of 32 bits.
func raiseInts(base, exponent int64) (power int64, ok bool) {
	power, ok = 1, exponent >= 0 && exponent <= math.MaxUint32
	for ; exponent > 0 && ok; exponent /= 2 {
		if exponent%2 == 1 {
			power, ok = multiplyInts(power, base)
		}
		if exponent > 1 && ok {
			base, ok = multiplyInts(base, base)
		}
	}
	return power, ok
}

// raiseBig is called only where raiseInts does not apply, so a large exponent means an overflow.
func raiseBig(z, base, exponent *big.Int) *big.Int {
	const exponentMax = 64
	if !exponent.IsUint64() || exponent.Uint64() > exponentMax {
		return nil
	}
	return z.Exp(base, exponent, nil)
}

const errOverflow = "-ERR numeric overflow"

// compute appends the result for the number v at a path to x.out, or returns the error to reply.
func (op *arithmetic) compute(x *call, path []jsondoc.Step, v, operand jsondoc.Value) (failure string) {
	a, b := v.Number(), operand.Number()
	if a.IsInt && b.IsInt {
		if n, ok := op.onInts(a.Int, b.Int); ok {
			x.unsure = x.unsure || op.event != "json.numincrby" && math.Abs(float64(n)) >= exactMax // Valkey multiplies doubles
			x.out = jsondoc.IntNumber(n).Append(x.out)
			return ""
		}
	}
	switch {
	case v.Kind() == jsondoc.Integer && operand.Kind() == jsondoc.Integer && x.inArrayOf(jsondoc.Integer, path):
		// In an array of integers, and only there, Redis also computes exactly in the range of uint64.
		i, _ := new(big.Int).SetString(string(v.Scalar()), 10) // both are canonical integers
		j, _ := new(big.Int).SetString(string(operand.Scalar()), 10)
		n := op.onBig(new(big.Int), i, j)
		if n == nil || !n.IsInt64() && !n.IsUint64() {
			return errOverflow
		}
		x.out, x.unsure = n.Append(x.out, 10), true
		return ""
	case a.IsInt && b.IsInt:
		return errOverflow
	}
	f := op.onFloats(a.Float, b.Float)
	switch {
	case !math.IsNaN(f) && !math.IsInf(f, 0):
		x.appendDouble(f)
		return ""
	case x.inArrayOf(jsondoc.Float, path):
		return errOverflow
	}
	return "-ERR result is not a number"
}

// inArrayOf reports whether a path leads to an element of an array whose elements have one kind. It looks only at the
// first ones, because a command may ask about every element.
func (x *call) inArrayOf(kind jsondoc.Kind, path []jsondoc.Step) bool {
	const scanMax = 64
	if len(path) == 0 || path[len(path)-1].Name != nil {
		return false
	}
	array, _ := x.doc.Value().At(path[:len(path)-1])
	for it := array.Items(); it.Next() && it.Index < scanMax; {
		if it.Value.Kind() != kind {
			return false
		}
	}
	return true
}

// run treats all paths as JSONPath in RESP3, as Redis does.
func (op *arithmetic) run(x *call) {
	if op.event == numpowby {
		x.valkeyLacks()
	}
	legacy := jsonpath.IsLegacy(x.Args[2]) && !x.resp3()
	matches, ok := x.selectFor(&op.update, x.Args[2], legacy)
	if !ok || len(x.order) > 0 && !op.change(x, matches) {
		return
	}
	switch {
	case x.resp3():
		for _, i := range x.order {
			x.results[i].number = jsondoc.Text(x.results[i].text).Number()
		}
		x.replyNumbers()
	case legacy:
		x.W.Bulk(x.lastResult().text)
	default:
		from := len(x.out)
		x.out = append(x.out, '[')
		for i, r := range x.results {
			if i > 0 {
				x.out = append(x.out, ',')
			}
			if r.done {
				x.out = append(x.out, r.text...)
			} else {
				x.out = append(x.out, "null"...)
			}
		}
		x.out = append(x.out, ']')
		x.W.Bulk(x.out[from:])
	}
}

// change applies the operation to the matches in x.order. A path may match a number twice, so an overflow cannot be
// foreseen from the matches alone. Instead, each result keeps the old text, and a failure undoes the earlier edits.
//
// COMPAT: json-replies: after an error Redis keeps the earlier changes, and does not replicate them.
func (op *arithmetic) change(x *call, matches []jsonpath.Match) (ok bool) {
	const numberBytesMax = len("-1.7976931348623157e-308")
	arg, ok := x.parse(x.Args[3], errCode)
	switch {
	case !ok:
		return false
	case !jsondoc.Text(arg.text).Kind().IsNumber():
		return x.fail("-bad input number")
	case !x.beginChange(len(x.order), len(x.order)*numberBytesMax):
		return false
	}
	for edits, i := range x.order {
		old := x.current(matches[i], edits)
		oldAt := len(x.out)
		x.out = old.Append(x.out)
		newAt := len(x.out)
		if failure := op.compute(x, matches[i].Path, old, jsondoc.Text(arg.text)); failure != "" {
			for _, j := range slices.Backward(x.order[:edits]) {
				x.step()
				x.editor.Replace(&x.doc, matches[j].Path, x.results[j].old)
			}
			x.commit("")
			return x.fail(failure)
		}
		x.results[i] = result{done: true, text: x.out[newAt:], old: x.out[oldAt:newAt]}
		x.editor.Replace(&x.doc, matches[i].Path, x.results[i].text)
	}
	x.commit(op.event)
	return true
}
