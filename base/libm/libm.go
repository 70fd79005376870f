// Package libm has the elementary functions with results that are rounded correctly in nearly all cases, as
// those of the C library are. Scripts show all digits of numbers to others, for instance as scores, and
// package math differs in the last digits: 1.1^100 by 20 units.
//
//	x ─► double-double (about 100 bits) ─► power series ─► one rounding
//
// All functions are pure, and any goroutine may call them. Special values (infinities, NaN, zeros,
// arguments beyond the range of the method) are left to package math. A call takes 100 to 400 ns.
//
// A conversion to float64 around a product keeps the compiler from fusing it with an addition, as it does on arm64, also across
// inlined calls. The rounding error of a fused product would be counted twice.
//
// The package must not know scripts.
package libm

import "math"

// double is a number with twice the precision: hi + lo, where lo is at most half a unit of hi.
type double struct{ hi, lo float64 }

// sum returns a + b exactly.
func sum(a, b float64) double {
	s := a + b
	t := s - a
	return double{s, (a - (s - t)) + (b - t)}
}

// product returns a * b exactly.
func product(a, b float64) double {
	p := float64(a * b)
	return double{p, math.FMA(a, b, -p)}
}

func (a double) add(b double) double {
	s, t := sum(a.hi, b.hi), sum(a.lo, b.lo)
	s = sum(s.hi, s.lo+t.hi)
	return sum(s.hi, s.lo+t.lo)
}

func (a double) mul(b double) double {
	p := product(a.hi, b.hi)
	return sum(p.hi, p.lo+float64(a.hi*b.lo)+float64(a.lo*b.hi))
}

func (a double) neg() double            { return double{-a.hi, -a.lo} }
func (a double) scale(f float64) double { return double{a.hi * f, a.lo * f} } // f is a power of two

func (a double) div(b double) double {
	q := a.hi / b.hi
	rest := a.add(b.mul(double{q, 0}).neg())
	return sum(q, rest.hi/b.hi)
}

func (a double) sqrt() double {
	if a.hi <= 0 {
		return double{}
	}
	r := math.Sqrt(a.hi)
	rest := a.add(product(r, r).neg())
	return sum(r, rest.hi/(2*r))
}

// parts of a constant: the first ones have few bits, so that their products with small whole numbers are
// exact.
var (
	ln2Parts    = [3]float64{0x1.62e42feep-1, 0x1.a39ef35793c76p-33, 0x1.cc01f97b57a08p-87}
	halfPiParts = [3]float64{0x1.921fb544p+0, 0x1.0b4611a6p-34, 0x1.3198a2e037073p-69}
)

// reduce returns x - k * constant.
func reduce(x double, k float64, parts *[3]float64) double {
	r := x
	for _, part := range parts {
		r = r.add(product(-k, part))
	}
	return r
}

// inverse factorials: 1/n! for the series.
var inverse = func() (list [30]double) {
	list[0] = double{1, 0}
	for n := 1; n < len(list); n++ {
		list[n] = list[n-1].div(double{float64(n), 0})
	}
	return list
}()

// exp returns m and k with e^x = m * 2^k. |x| is below 2000.
func exp(x double) (m double, k int) {
	const halvings, terms = 9, 9
	n := math.Round(x.hi / math.Ln2)
	r := reduce(x, n, &ln2Parts).scale(1.0 / (1 << halvings))
	p := inverse[terms]
	for i := terms - 1; i > 0; i-- {
		p = p.mul(r).add(inverse[i])
	}
	p = p.mul(r) // e^r - 1
	for range halvings {
		p = p.scale(2).add(p.mul(p))
	}
	return p.add(double{1, 0}), int(n)
}

// log returns the logarithm of a finite x > 0.
func log(x float64) double {
	m, e := math.Frexp(x)
	if m < math.Sqrt2/2 {
		m, e = m*2, e-1
	}
	var l double
	if d := m - 1; math.Abs(d) < 1.0/(1<<16) {
		l = double{1.0 / 7, 0}
		for n := 6; n > 0; n-- {
			l = l.mul(double{-d, 0}).add(double{1, 0}.div(double{float64(n), 0}))
		}
		l = l.mul(double{d, 0})
	} else { // one step of Newton's method
		guess := math.Log(m)
		inv, k := exp(double{-guess, 0})
		t := inv.scale(math.Ldexp(1, k)).mul(double{m, 0}).add(double{-1, 0})
		l = double{guess, 0}.add(t).add(t.mul(t).scale(-0.5))
	}
	for _, part := range ln2Parts {
		l = l.add(product(float64(e), part))
	}
	return l
}

func round(m double, k int) float64 { return math.Ldexp(m.hi+m.lo, k) }

// Exp returns e^x.
func Exp(x float64) float64 {
	if !(math.Abs(x) < 745) || x == 0 {
		return math.Exp(x)
	}
	return round(exp(double{x, 0}))
}

// Log returns the natural logarithm.
func Log(x float64) float64 {
	if !(x > 0) || x > math.MaxFloat64 || x == 1 {
		return math.Log(x)
	}
	l := log(x)
	return l.hi + l.lo
}

// Log10 returns the decimal logarithm, with the rounding errors of the C library of GNU.
func Log10(x float64) float64 {
	if !(x > 0) || x > math.MaxFloat64 {
		return math.Log10(x)
	}
	const high, low, inverseLn10 = 3.01029995663611771306e-01, 3.69423907715893078616e-13, 4.34294481903251816668e-01 // log10(2) is high + low
	m, e := math.Frexp(x)
	m, e = m*2, e-1
	if e < 0 {
		m, e = m/2, e+1
	}
	y := float64(e)
	part := float64(inverseLn10 * Log(m))
	z := float64(y*low) + part
	return z + float64(y*high)
}

// Pow returns x^y.
func Pow(x, y float64) float64 {
	switch {
	case y == 2 && !math.IsNaN(x):
		return x * x
	case y == 0 || x == 0 || x == 1 || math.IsInf(x, 0) || !(math.Abs(y) < 1e300) || x != x:
		return math.Pow(x, y)
	case x < 0:
		whole, part := math.Modf(y)
		switch {
		case part != 0:
			return math.Pow(x, y)
		case math.Mod(whole, 2) != 0:
			return -Pow(-x, y)
		}
		return Pow(-x, y)
	}
	if math.Abs(y) <= 64 && y == math.Trunc(y) { // exact if the result has at most 100 bits
		p := power(x, int(math.Abs(y)))
		if r := p.hi + p.lo; r < math.MaxFloat64 && r > 1e-290 {
			if y > 0 {
				return r
			}
			p = double{1, 0}.div(p)
			return p.hi + p.lo
		}
	}
	p := log(x).mul(double{y, 0})
	if !(math.Abs(p.hi) < 750) {
		return math.Pow(x, y)
	}
	return round(exp(p))
}

// power returns x^n.
func power(x float64, n int) double {
	p, square := double{1, 0}, double{x, 0}
	for ; n > 0; n >>= 1 {
		if n&1 != 0 {
			p = p.mul(square)
		}
		square = square.mul(square)
	}
	return p
}

// anglesMax is the largest argument of the trigonometric functions for which the method is exact enough.
const anglesMax = 1 << 20

// sincos returns sine and cosine of x.
func sincos(x double) (sin, cos double) {
	k := math.Round(x.hi / (math.Pi / 2))
	r := reduce(x, k, &halfPiParts)
	square := r.mul(r).neg()
	const terms = 27
	sin, cos = inverse[terms], inverse[terms-1]
	for n := terms - 2; n > 0; n -= 2 {
		sin = sin.mul(square).add(inverse[n])
		cos = cos.mul(square).add(inverse[n-1])
	}
	sin = sin.mul(r)
	switch int(k) & 3 {
	case 1:
		return cos, sin.neg()
	case 2:
		return sin.neg(), cos.neg()
	case 3:
		return cos.neg(), sin
	}
	return sin, cos
}

func isAngle(x float64) bool { return math.Abs(x) < anglesMax && math.Abs(x) > 1e-100 }

// Sin returns the sine of x.
func Sin(x float64) float64 {
	if !isAngle(x) {
		return math.Sin(x)
	}
	s, _ := sincos(double{x, 0})
	return s.hi + s.lo
}

// Cos returns the cosine of x.
func Cos(x float64) float64 {
	if !isAngle(x) {
		return math.Cos(x)
	}
	_, c := sincos(double{x, 0})
	return c.hi + c.lo
}

// Tan returns the tangent of x.
func Tan(x float64) float64 {
	if !isAngle(x) {
		return math.Tan(x)
	}
	s, c := sincos(double{x, 0})
	t := s.div(c)
	return t.hi + t.lo
}

// atan2 returns the angle of the point (x, y), by one step of Newton's method.
func atan2(y, x double) float64 {
	guess := math.Atan2(y.hi, x.hi)
	s, c := sincos(double{guess, 0})
	d := y.mul(c).add(x.mul(s).neg()).div(x.mul(c).add(y.mul(s)))
	r := double{guess, 0}.add(d)
	return r.hi + r.lo
}

// Atan2 returns the angle of the point (x, y).
func Atan2(y, x float64) float64 {
	usual := func(f float64) bool { return math.Abs(f) < 1e100 && math.Abs(f) > 1e-100 }
	if !usual(x) || !usual(y) {
		return math.Atan2(y, x)
	}
	return atan2(double{y, 0}, double{x, 0})
}

// Atan returns the arc tangent of x.
func Atan(x float64) float64 { return Atan2(x, 1) }

// leg returns the square root of 1 - x^2.
func leg(x float64) double { return sum(1, -x).mul(sum(1, x)).sqrt() }

// Asin returns the arc sine of x.
func Asin(x float64) float64 {
	if !(math.Abs(x) < 1) || math.Abs(x) < 1e-100 {
		return math.Asin(x)
	}
	return atan2(double{x, 0}, leg(x))
}

// Acos returns the arc cosine of x.
func Acos(x float64) float64 {
	if !(math.Abs(x) < 1) || math.Abs(x) < 1e-100 {
		return math.Acos(x)
	}
	return atan2(leg(x), double{x, 0})
}

// NaN gives the result of a function the sign that it has with the C library if it is no number: that of
// the first argument that is none, else minus.
func NaN(result float64, args ...float64) float64 {
	if result == result {
		return result
	}
	for _, x := range args {
		if x != x {
			return x
		}
	}
	return math.Copysign(result, -1)
}
