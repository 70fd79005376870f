package act

import (
	"maps"
	"slices"
	"strings"

	"kvorum/admin"
	"kvorum/admin/reach"
	"kvorum/admin/survey"
	"kvorum/client"
)

// ACL users are not replicated, and neither they nor functions migrate with slots. So clients may miss them on the server that gets
// their keys.

// rulesCache has the results of usersOf, so that a plan asks each server once.
type rulesCache map[*survey.Node]map[string][]string

// usersOf returns the rules of each ACL user of a server, or nil if they cannot be read.
func (p *planner) usersOf(n *survey.Node, cache rulesCache) map[string][]string {
	if users, asked := cache[n]; asked || n.State == survey.Silent {
		return users
	}
	cache[n] = nil
	v, err := reach.Once(p.ctx, n.Address, p.Login, "ACL", "LIST")
	if err != nil {
		return nil
	}
	cache[n] = map[string][]string{}
	for _, line := range v.Elems {
		name, rules, _ := strings.Cut(strings.TrimPrefix(string(line.Str), "user "), " ")
		cache[n][name] = strings.Fields(rules)
	}
	return cache[n]
}

// sameRules reports whether two servers describe a user alike. Versions differ in how they print the same command permissions, and in
// whether they print defaults, so between versions only the state, passwords, keys and channels are compared.
func sameRules(a, b []string, sameVersion bool) bool {
	ignored := func(rule string) bool {
		return rule == "sanitize-payload" || rule == "resetchannels" || rule == "alldbs" || !sameVersion && (rule[0] == '+' || rule[0] == '-')
	}
	return slices.Equal(slices.DeleteFunc(slices.Clone(a), ignored), slices.DeleteFunc(slices.Clone(b), ignored))
}

// risksOfUsers names the ACL users of source that are missing or different on the servers that may get its clients.
func (p *planner) risksOfUsers(source *survey.Node, targets []*survey.Node, cache rulesCache) {
	needed := p.usersOf(source, cache)
	var unknown []string
	for _, target := range targets {
		present := p.usersOf(target, cache)
		if needed == nil || present == nil {
			unknown = append(unknown, target.Address)
			continue
		}
		names := slices.DeleteFunc(slices.Sorted(maps.Keys(needed)), func(name string) bool {
			return sameRules(needed[name], present[name], source.Version == target.Version)
		})
		if len(names) > 0 {
			p.risk("risk.users", source.Address, target.Address, strings.Join(names, ", "))
		}
	}
	if unknown != nil {
		p.risk("risk.users.unknown", source.Address, strings.Join(unknown, ", "))
	}
}

// librariesOf returns the names of a server's function libraries, sorted.
func (p *planner) librariesOf(n *survey.Node) (names []string) {
	v, _ := reach.Once(p.ctx, n.Address, p.Login, "FUNCTION", "LIST") // Redis 6 has no functions
	for _, library := range v.Elems {
		names = append(names, client.Fields(library)["library_name"])
	}
	slices.Sort(names)
	return names
}

// risksOfNewOwners names the ACL users and function libraries that clients will miss on the masters to which slots migrate.
func (p *planner) risksOfNewOwners(changes []admin.Change) {
	cache := rulesCache{}
	for _, source := range p.picture.Nodes {
		var targets []*survey.Node
		for _, c := range changes {
			target := p.picture.Resolve(c.To)
			if c.Kind == admin.Migrate && p.picture.Resolve(c.From) == source && target != nil && !slices.Contains(targets, target) {
				targets = append(targets, target)
			}
		}
		if targets == nil {
			continue
		}
		p.risksOfUsers(source, targets, cache)
		needed := p.librariesOf(source)
		if needed == nil {
			continue
		}
		for _, target := range targets {
			present := p.librariesOf(target)
			missing := slices.DeleteFunc(slices.Clone(needed), func(name string) bool { return slices.Contains(present, name) })
			if len(missing) > 0 {
				p.risk("risk.functions", source.Address, target.Address, strings.Join(missing, ", "))
			}
		}
	}
}
