package pools

import (
	"fmt"
	"strings"
)

// addDenied reads commands and categories with spaces or commas between them. Package proxy knows which ones exist.
func (p *Pool) addDenied(v string) string {
	words := strings.Fields(strings.ReplaceAll(strings.ToLower(v), ",", " "))
	if len(words) == 0 {
		return fmt.Sprintf(`%q must name commands, like [keys, "@dangerous"]`, v)
	}
	p.DeniedCommands = append(p.DeniedCommands, words...)
	return ""
}

func (p *Pool) addCommandLimit(v string) string {
	return addRate(&p.CommandRates, strings.ToLower(v), "a command and its limit, like: keys requests_per_second=1")
}

func (p *Pool) addPrefixLimit(v string) string {
	if prefix, _, _ := strings.Cut(v, " "); strings.HasSuffix(prefix, "*") {
		return fmt.Sprintf(noPattern, prefix)
	}
	return addRate(&p.PrefixRates, v, `a prefix and its limit, like: "cart: requests_per_second=5000"`)
}

// addRate reads NAME requests_per_second=N. form describes this for the error.
func addRate(rates *map[string]int, v, form string) string {
	name, limit, _ := strings.Cut(v, " ")
	count, named := strings.CutPrefix(strings.TrimSpace(limit), "requests_per_second=")
	perSec, ok := digits(count)
	switch {
	case name == "" || !named || !ok || perSec == 0:
		return fmt.Sprintf("%q must be %s", v, form)
	case (*rates)[name] != 0:
		return fmt.Sprintf("%q has two lines: remove one of them", name)
	case *rates == nil:
		*rates = map[string]int{}
	}
	(*rates)[name] = perSec
	return ""
}
