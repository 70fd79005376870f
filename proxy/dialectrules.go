package proxy

import (
	"maps"
	"slices"
	"strings"

	"kvorum/command"
	"kvorum/internal/invariants"
	"kvorum/proxy/dialect"
)

// useCommands changes the rules of a proxy that has no pools yet, as a dialect asks.
func (p *Proxy) useCommands(c dialect.Commands) {
	p.dialect = c
	for i := range p.rules {
		r := &p.rules[i]
		name, _, _ := strings.Cut(r.spec.FullName(), "|")
		change, known := c.Known[name]
		if !known && r.spec.MayBlock && c.RefuseBlocking != nil {
			change = dialect.Command{Refusal: c.RefuseBlocking(name), AnyArity: true}
		}
		r.apply(change)
	}
	for _, name := range slices.Sorted(maps.Keys(c.Extra)) { // sorted, so that every run gives the rules the same IDs
		for _, lp := range p.loops {
			r := rule{spec: &command.Spec{Name: name, Arity: -1}}
			r.apply(c.Extra[name])
			lp.ownRules[name] = lp.addRule(r, r.spec)
		}
	}
}

// apply changes a rule as a dialect asks.
func (r *rule) apply(c dialect.Command) {
	if c.Refusal != "" {
		r.way, r.why = refused, c.Refusal
	}
	if c.FirstKey != 0 {
		r.first = c.FirstKey
	}
	if c.MasterOnly {
		r.reads = false
	}
	if c.AnyArity {
		lenient := *r.spec // all tables share the row
		lenient.Arity = -1
		r.spec = &lenient
	}
	switch c.Handler {
	case dialect.NoHandler:
	case dialect.CodisAuth:
		r.way, r.steps = inSteps, (*job).codisAuth
	case dialect.CodisSelect:
		r.way, r.answer, r.alone = here, codisSelect, true
	case dialect.CodisInfo:
		r.way, r.steps = inSteps, (*job).codisInfo
	case dialect.CodisSlotsScan:
		r.way, r.steps = inSteps, (*job).scanSlot
	case dialect.CodisSlotsMapping:
		r.way, r.answer = here, slotsMapping
	default:
		invariants.Fail("proxy: dialect handler %d has no function", c.Handler)
	}
}
