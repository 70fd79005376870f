package lualib

import (
	"strings"

	"kvorum/script/lua"
	"kvorum/script/lua/number"
)

var tableLibrary = lua.Library{
	"concat": tableConcat, "foreach": tableForeach, "foreachi": tableForeachi, "getn": tableGetn, "insert": tableInsert,
	"maxn": tableMaxn, "remove": tableRemove, "setn": tableSetn, "sort": tableSort,
}

func tableGetn(t *lua.Thread, args []lua.Value) error {
	tab, err := lua.TableArg(args, 1)
	if err != nil {
		return err
	}
	return t.Give1(lua.Number(float64(tab.Len())))
}

func tableSetn(t *lua.Thread, args []lua.Value) error {
	if _, err := lua.TableArg(args, 1); err != nil {
		return err
	}
	return t.Errorf("'setn' is obsolete")
}

func tableMaxn(t *lua.Thread, args []lua.Value) error {
	tab, err := lua.TableArg(args, 1)
	if err != nil {
		return err
	}
	largest := 0.0
	for k, _, _ := tab.Next(lua.Value{}); !k.IsNil(); k, _, _ = tab.Next(k) {
		if k.IsNumber() {
			largest = max(largest, k.Float())
		}
	}
	return t.Give1(lua.Number(largest))
}

func tableForeach(t *lua.Thread, args []lua.Value) error { return forEach(t, args, (*lua.Table).Next) }

func tableForeachi(t *lua.Thread, args []lua.Value) error {
	end := -1
	return forEach(t, args, func(tab *lua.Table, last lua.Value) (i, v lua.Value, ok bool) {
		if end < 0 {
			end = tab.Len()
		}
		next := last.Float() + 1
		if next > float64(end) {
			return lua.Value{}, lua.Value{}, true
		}
		return lua.Number(next), tab.GetNumber(next), true
	})
}

// forEach calls a function for the entries of a table that next finds, until it returns something.
func forEach(t *lua.Thread, args []lua.Value, next func(tab *lua.Table, last lua.Value) (k, v lua.Value, ok bool)) error {
	tab, err := lua.TableArg(args, 1)
	if err != nil {
		return err
	}
	f, err := lua.FunctionArg(args, 2)
	if err != nil {
		return err
	}
	for k, v, _ := next(tab, lua.Value{}); !k.IsNil(); k, v, _ = next(tab, k) {
		if r, err := t.CallOne(f, k, v); err != nil || !r.IsNil() {
			t.Ret = append(t.Ret[:0], r)
			return err
		}
	}
	return t.Give()
}

func tableConcat(t *lua.Thread, args []lua.Value) error {
	tab, err := lua.TableArg(args, 1)
	if err != nil {
		return err
	}
	sep := ""
	if !lua.Arg(args, 2).IsNil() {
		if sep, err = lua.TextArg(args, 2); err != nil {
			return err
		}
	}
	from, err := lua.IntArgOr(args, 3, 1)
	if err != nil {
		return err
	}
	to := 0
	if lua.Arg(args, 4).IsNil() {
		to = tab.Len()
	} else if to, err = lua.IntArg(args, 4); err != nil {
		return err
	}
	var b strings.Builder
	var digits [32]byte
	for i := from; i <= to; i++ {
		v := tab.GetNumber(float64(i))
		switch v.Kind() {
		case lua.KindString:
			b.WriteString(v.Raw())
		case lua.KindNumber:
			b.Write(number.Append(digits[:0], v.Float()))
		default:
			return t.Errorf("invalid value (" + v.Kind().String() + ") at index " + string(number.Append(nil, float64(i))) + " in table for 'concat'")
		}
		if i < to {
			b.WriteString(sep)
		}
		if err := t.ReserveString(b.Len()); err != nil {
			return err
		}
		if err := t.Step(1 + b.Len()>>20); err != nil {
			return err
		}
	}
	return t.Give1(lua.Text(b.String()))
}

func tableInsert(t *lua.Thread, args []lua.Value) error {
	tab, err := lua.TableArg(args, 1)
	if err != nil {
		return err
	}
	if tab.ReadOnly {
		return t.Raise(lua.Text(lua.ReadOnlyTable))
	}
	end := tab.Len() + 1
	if err := t.ReserveIndex(tab, end); err != nil {
		return err
	}
	switch len(args) {
	case 2:
		tab.SetIndex(end, args[1])
	case 3:
		at, err := lua.IntArg(args, 2)
		if err != nil {
			return err
		}
		end = max(end, at)
		tab.Shift(at, end-1, 1)
		tab.SetIndex(at, args[2])
		if err := t.Step((end - at) >> 4); err != nil {
			return err
		}
	default:
		return t.Errorf("wrong number of arguments to 'insert'")
	}
	return t.Give()
}

func tableRemove(t *lua.Thread, args []lua.Value) error {
	tab, err := lua.TableArg(args, 1)
	if err != nil {
		return err
	}
	if tab.ReadOnly {
		return t.Raise(lua.Text(lua.ReadOnlyTable))
	}
	end := tab.Len()
	at, err := lua.IntArgOr(args, 2, end)
	if err != nil {
		return err
	}
	if at < 1 || at > end {
		return t.Give()
	}
	v := tab.GetNumber(float64(at))
	tab.Shift(at+1, end, -1)
	tab.SetIndex(end, lua.Value{})
	if err := t.Step((end - at) >> 4); err != nil {
		return err
	}
	return t.Give1(v)
}

func tableSort(t *lua.Thread, args []lua.Value) error {
	tab, err := lua.TableArg(args, 1)
	if err != nil {
		return err
	}
	if tab.ReadOnly {
		return t.Raise(lua.Text(lua.ReadOnlyTable))
	}
	s := sorter{t: t, tab: tab}
	if !lua.Arg(args, 2).IsNil() {
		if s.less, err = lua.FunctionArg(args, 2); err != nil {
			return err
		}
	}
	s.sort(1, tab.Len())
	if s.err != nil {
		return s.err
	}
	return t.Give()
}

// sorter sorts the elements of a table. Which of two equal elements comes first is visible to
// scripts, so it compares and exchanges the same elements as Lua 5.1: a quicksort whose pivot is the
// median of the first, the middle and the last element.
type sorter struct {
	t    *lua.Thread
	tab  *lua.Table
	less lua.Value // function that compares; nil for <
	err  error
}

func (s *sorter) at(i int) lua.Value { return s.tab.GetNumber(float64(i)) }

func (s *sorter) swap(i, j int) {
	x, y := s.at(i), s.at(j)
	s.tab.SetIndex(i, y)
	s.tab.SetIndex(j, x)
}

func (s *sorter) before(x, y lua.Value) bool {
	if s.err != nil {
		return false
	}
	var yes bool
	if s.less.IsNil() {
		if x.IsNumber() && y.IsNumber() {
			return x.Float() < y.Float()
		}
		yes, s.err = s.t.Less(x, y, false)
		return yes
	}
	v, err := s.t.CallOne(s.less, x, y)
	s.err = err
	return v.Truth()
}

func (s *sorter) sort(low, high int) {
	for low < high && s.err == nil {
		s.err = s.t.Step(high - low)
		if s.err != nil {
			return
		}
		if s.before(s.at(high), s.at(low)) {
			s.swap(low, high)
		}
		if high-low == 1 {
			return
		}
		middle := (low + high) / 2
		if s.before(s.at(middle), s.at(low)) {
			s.swap(middle, low)
		} else if s.before(s.at(high), s.at(middle)) {
			s.swap(middle, high)
		}
		if high-low == 2 {
			return
		}
		pivot := s.at(middle)
		s.swap(middle, high-1)
		at := s.split(low, high, pivot)
		if at-low < high-at { // the smaller part by recursion, the larger one in this loop
			s.sort(low, at-1)
			low = at + 1
		} else {
			s.sort(at+1, high)
			high = at - 1
		}
	}
}

// split moves the elements before the pivot to the left, and returns the pivot's place.
func (s *sorter) split(low, high int, pivot lua.Value) int {
	i, j := low, high-1
	for s.err == nil {
		for i++; s.before(s.at(i), pivot); i++ {
			if i > high {
				s.err = s.t.Errorf("invalid order function for sorting")
			}
		}
		for j--; s.before(pivot, s.at(j)); j-- {
			if j < low {
				s.err = s.t.Errorf("invalid order function for sorting")
			}
		}
		if j < i {
			break
		}
		s.swap(i, j)
	}
	s.swap(high-1, i)
	return i
}
