package acl

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Rules by database are those of Valkey 9.1: alldbs, resetdbs and db=1,2. Redis cannot read them, so a selector that allows
// all databases prints none.
//
// COMPAT: acl-databases: Valkey prints alldbs.

// errDatabaseRange has Valkey's text.
var errDatabaseRange = errors.New("The provided database ID is out of range")

// ErrDatabases is the error of SetForRedis.
var ErrDatabases = errors.New("the user would be restricted to databases")

// databases are those that a selector allows. The zero value allows all.
type databases struct {
	restricted bool
	numbers    []int // ascending; never changed in place
}

// readDatabases reads the list behind "db=".
func readDatabases(list string) (databases, error) {
	d := databases{restricted: true}
	for word := range strings.SplitSeq(list, ",") {
		n, err := strconv.ParseInt(word, 10, 64)
		switch {
		case errors.Is(err, strconv.ErrSyntax):
			return d, errSyntax
		case err != nil || n < 0 || n > math.MaxInt32:
			return d, errDatabaseRange
		}
		d.numbers = append(d.numbers, int(n))
	}
	slices.Sort(d.numbers)
	d.numbers = slices.Compact(d.numbers)
	return d, nil
}

func (d *databases) has(db int) bool {
	_, found := slices.BinarySearch(d.numbers, db)
	return found
}

// check reports whether all databases of a request are allowed. If not, arg is the number of the argument that names the
// first other one, or 0 if no argument names it.
func (d *databases) check(r *Request) (ok bool, arg int) {
	if !d.restricted {
		return true, 0
	}
	if n := r.AllDatabases; n > 0 && (len(d.numbers) < n || d.numbers[n-1] != n-1) {
		return false, 0
	}
	for _, db := range r.Databases {
		if !d.has(db.Number) {
			return false, db.Index
		}
	}
	return true, 0
}

// rule returns the rule as ACL GETUSER shows it.
func (d *databases) rule() string {
	if !d.restricted {
		return "alldbs"
	}
	if len(d.numbers) == 0 {
		return ""
	}
	words := make([]string, len(d.numbers))
	for i, n := range d.numbers {
		words[i] = strconv.Itoa(n)
	}
	return "db=" + strings.Join(words, ",")
}

// RestrictsDatabases reports whether a selector has resetdbs or db=.
func (r *Rules) RestrictsDatabases() bool {
	return slices.ContainsFunc(r.selectors, func(s *selector) bool { return s.databases.restricted })
}
