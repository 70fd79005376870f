package jsonpath

import (
	"bytes"
	"cmp"

	"kvorum/data/ds/jsondoc"
)

// filter is a condition in disjunctive form: it holds if all tests of any alternative hold.
type filter struct{ alternatives [][]test }

type operator uint8

const (
	exists operator = iota // the test has only a left side
	greaterOrEqual
	greater
	lessOrEqual
	less
	equal
	notEqual
	matches
)

// operatorTokens has longer tokens before their prefixes.
var operatorTokens = [...]string{
	greaterOrEqual: ">=", greater: ">", lessOrEqual: "<=", less: "<", equal: "==", notEqual: "!=", matches: "=~",
}

// test is a filter in parentheses, or a comparison.
type test struct {
	inner       *filter
	op          operator
	left, right term
	pattern     pattern // the last one of =~
}

// term is a side of a comparison: a literal, or a path from "@" or "$".
type term struct {
	literal  []byte // canonical text
	fromRoot bool
	segments []segment
}

func (c *compiler) filter() *filter {
	f := new(filter)
	c.nesting++
	if c.nesting > NestingMax {
		c.fail("fewer nested filters")
		return f
	}
	for more := true; more; more = c.take("||") {
		tests := []test{c.test()}
		for c.take("&&") {
			tests = append(tests, c.test())
		}
		f.alternatives = append(f.alternatives, tests)
	}
	c.nesting--
	return f
}

func (c *compiler) test() (t test) {
	if c.take("(") {
		t.inner = c.filter()
		c.expect(")")
		return t
	}
	t.left = c.term()
	for op := exists + 1; op <= matches; op++ {
		if c.take(operatorTokens[op]) {
			t.op, t.right = op, c.term()
			break
		}
	}
	c.path.unusual = c.path.unusual || !t.isUsual()
	return t
}

func (c *compiler) term() (t term) {
	next := c.peek()
	from := c.at
	switch {
	case c.take("@"), c.take("$"):
		t.fromRoot = next == '$'
		if b := c.peek(); isNameByte(b) || b == '*' { // the first dot may be left out
			t.segments = append(t.segments, c.afterDot())
		}
		t.segments = c.segments(t.segments)
	case isQuote(next):
		t.literal = jsondoc.AppendQuoted(nil, c.quoted())
	case c.take("true"), c.take("false"), c.take("null"):
		t.literal = c.text[from:c.at]
	case isDigit(next) || next == '-':
		c.integer()
		if c.at < len(c.text) && c.text[c.at] == '.' {
			c.at++
			c.digits()
		}
		var ps jsondoc.Parser
		number, err := ps.Append(nil, c.text[from:c.at])
		if err != nil {
			c.fail("a number")
		}
		t.literal = number
	default:
		c.fail("'@', '$', '(' or a literal")
	}
	return t
}

// holds evaluates a filter for the value v.
func (f *Finder) holds(cond *filter, v, root jsondoc.Value) bool {
	for _, tests := range cond.alternatives {
		all := true
		for i := 0; i < len(tests) && all; i++ {
			all = f.visit(1) && f.passes(&tests[i], v, root)
		}
		if all {
			return true
		}
	}
	return false
}

func (f *Finder) passes(t *test, v, root jsondoc.Value) bool {
	if t.inner != nil {
		return f.holds(t.inner, v, root)
	}
	base := len(f.operands)
	left := f.evaluate(&t.left, v, root)
	result, several := len(left) > 0, len(left) > 1
	if t.op != exists {
		// "!=" is the negation of "==", so it holds if a side selects nothing.
		right := f.evaluate(&t.right, v, root)
		several = several || len(right) > 1
		result = f.anyPair(t, left, right) != (t.op == notEqual)
		if result && t.op != equal && (len(left) == 0 || len(right) > 0 && !alike(left[0], right[0])) && f.differs() {
			result = false
		}
	}
	if f.CompareOlder && several && result != (t.op == notEqual) {
		f.OlderDiffers = true
	}
	f.operands = f.operands[:base]
	return result
}

// evaluate pushes the values of a term on the stack of operands, and returns them.
func (f *Finder) evaluate(t *term, v, root jsondoc.Value) []jsondoc.Value {
	base := len(f.operands)
	if t.literal != nil {
		f.operands = append(f.operands, jsondoc.Text(t.literal))
		return f.operands[base:]
	}
	if t.fromRoot {
		v = root
	}
	f.inFilter++
	f.walk(t.segments, v, v) // as in Redis, "$" in a nested filter is where the outer term begins
	f.inFilter--
	return f.operands[base:]
}

func (f *Finder) anyPair(t *test, left, right []jsondoc.Value) bool {
	for _, a := range left {
		for _, b := range right {
			size := min(a.Size(), b.Size())
			if t.op == matches {
				size = a.Size() + b.Size()
			}
			if !f.visit(1 + size/bytesPerVisit) {
				return false
			}
			if f.compare(t, a, b) {
				return true
			}
		}
	}
	return false
}

func (f *Finder) compare(t *test, a, b jsondoc.Value) bool {
	switch t.op {
	case equal, notEqual:
		return jsondoc.Equal(a, b, true)
	case matches:
		return a.Kind() == jsondoc.String && b.Kind() == jsondoc.String && f.match(&t.pattern, a.Scalar(), b.Scalar())
	}
	sign, ok := order(a, b)
	switch {
	case !ok:
		return false
	case sign == 0:
		return t.op == greaterOrEqual || t.op == lessOrEqual
	case sign > 0:
		return t.op == greaterOrEqual || t.op == greater
	}
	return t.op == lessOrEqual || t.op == less
}

// order compares two scalars. ok is false for containers, and for values of different types.
func order(a, b jsondoc.Value) (sign int, ok bool) {
	switch kind := a.Kind(); {
	case kind.IsNumber() && b.Kind().IsNumber():
		x, y := a.Number(), b.Number()
		if x.IsInt && y.IsInt {
			return cmp.Compare(x.Int, y.Int), true
		}
		return cmp.Compare(x.Float, y.Float), true
	case kind != b.Kind() || kind.IsContainer():
		return 0, false
	case kind == jsondoc.String:
		return bytes.Compare(jsondoc.Unquote(a.Scalar()), jsondoc.Unquote(b.Scalar())), true
	}
	return bytes.Compare(a.Scalar(), b.Scalar()), true // false is less than true
}
