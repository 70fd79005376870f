package config

import "slices"

// A hook brings a part of the server in line with the configuration.
type hook struct {
	apply func() error
	named bool   // reads are the directives that OnChange was given, not those that the hook has read
	last  bool   // the hook runs after every change, and after the other hooks
	reads []bool // by row: the hook must run when this directive changes; if none is set, when any does
}

// OnChange registers a function that brings the server in line with the directives that it reads through the getters,
// or through a Snapshot. Set calls it once, after all values of that Set are in place, if a directive has changed that
// it has read in any earlier run, or if it has not read any yet. So in its first run it must read all that it needs,
// or nothing. If it must not run for everything that it reads, names has the directives that count. A function that
// uses the results of other hooks belongs to AfterAnyChange.
//
// Its error makes the Set fail: the text is shown to the user. It must be able to run again with the old values (see
// I2), and must not call Set, Load or OnChange.
func (c *Config) OnChange(apply func() error, names ...string) {
	h := hook{apply: apply, named: len(names) > 0, reads: make([]bool, len(table))}
	for _, name := range names {
		e, ok := lookup(name)
		if !ok {
			unknownName(name)
		}
		h.reads[e.row] = true
	}
	at := slices.IndexFunc(c.hooks, func(h hook) bool { return h.last })
	if at < 0 {
		at = len(c.hooks)
	}
	c.hooks = slices.Insert(c.hooks, at, h)
}

// AfterAnyChange registers a function that uses what other hooks have made of directives, such as sockets or certificates. Its own
// reads do not tell what it depends on, so Set calls it after every change, when the hooks of OnChange have run. It should be cheap if
// nothing has changed for it. In all else it is like a function of OnChange.
func (c *Config) AfterAnyChange(apply func() error) {
	c.hooks = append(c.hooks, hook{apply: apply, last: true, reads: make([]bool, len(table))})
}

// RunHooks calls every registered hook once, in order, as the server does after Load. It stops at the first error and
// names the first directive, in the order of the table, that the hook follows.
func (c *Config) RunHooks() (name string, err error) {
	for i := range c.hooks {
		h := &c.hooks[i]
		if err = c.run(h); err == nil {
			continue
		}
		if row := slices.Index(h.reads, true); row >= 0 {
			name = table[row].Name
		}
		return name, err
	}
	return "", nil
}

// run calls a hook, and notes what it reads.
func (c *Config) run(h *hook) error {
	if !h.named {
		c.reads = h.reads
		defer func() { c.reads = nil }()
	}
	return h.apply()
}

// follows reports whether a hook must run when a directive changes.
func (h *hook) follows(row int) bool {
	return h.last || h.reads[row] || !slices.Contains(h.reads, true)
}
