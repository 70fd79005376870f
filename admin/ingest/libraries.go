package ingest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/admin/wire"
	"kvorum/client"
	"kvorum/process"
	"kvorum/proxy/move"
)

// Function libraries move with a pool's keys: each target gets those of all sources. They are compared before any change, copied before
// the cutover, and once more within it, when no client can change them. The record names the libraries that the pool has brought
// (move.Origin.Libraries): only these are deleted, and in the cluster only these are replaced.

// library is a library of functions.
type library struct {
	code      string
	functions []string // in lower case: servers ignore the case
}

// libraries are by their names.
type libraries map[string]library

// listLibraries returns the libraries of each server. One that refuses FUNCTION LIST has no element, and its reply is in refusals.
func listLibraries(servers []*reader) (all map[*reader]libraries, refusals map[*reader]error, err error) {
	var mu sync.Mutex
	all, refusals = map[*reader]libraries{}, map[*reader]error{}
	return all, refusals, eachOf(servers, func(r *reader) error {
		v, err := r.Do("FUNCTION", "LIST", "WITHCODE")
		isRefusal := refused(err)
		if isRefusal {
			err = r.explainRefusal(err)
		}
		mu.Lock()
		defer mu.Unlock()
		if isRefusal {
			refusals[r] = err
			return nil
		}
		all[r] = libraries{}
		for _, described := range v.Elems {
			fields := client.Fields(described)
			l := library{code: fields["library_code"]}
			for _, value := range described.Elems {
				for _, function := range value.Elems { // only the field functions is a list
					l.functions = append(l.functions, strings.ToLower(client.Fields(function)["name"]))
				}
			}
			all[r][fields["library_name"]] = l
		}
		return err
	})
}

// errNoFunctions says that a server has no libraries to copy, and takes none.
var errNoFunctions = errors.New("has no command FUNCTION")

// explainRefusal returns what it means that a server has refused FUNCTION LIST. The reply does not tell a renamed command from Redis before 7.0.
func (r *reader) explainRefusal(reply error) error {
	if !strings.Contains(reply.Error(), "unknown command") {
		return reply
	}
	info, err := r.info("memory")
	if err != nil {
		return err
	}
	if n := info.Libraries; n > 0 {
		return fmt.Errorf("%s has %d, but has renamed FUNCTION", r.Address, n)
	}
	return fmt.Errorf("%s %w", r.Address, errNoFunctions)
}

// rivals returns the names of the libraries that a server cannot have together with another one.
func (all libraries) rivals(name string, l library) (names []string) {
	for other, o := range all {
		if other == name && o.code != l.code || other != name && move.Overlap(o.functions, l.functions) {
			names = append(names, other)
		}
	}
	return names
}

// errUnequal says that sources contradict each other. That is so for a moment whenever a client replaces a library on all of them.
var errUnequal = errors.New("all masters of a cluster need the same libraries")

// libraryPlan is what makes the libraries of the targets those of the sources.
type libraryPlan struct {
	wanted        libraries
	deletes, load map[*reader][]string // names, by target
	skipped       []string             // why libraries are not copied
}

// planLibraries changes nothing. An error says why the libraries cannot be copied.
func (p *Pool) planLibraries(sources, targets []*reader) (*libraryPlan, error) {
	has, refusals, err := listLibraries(slices.Concat(sources, targets))
	if err != nil {
		return nil, err
	}
	plan := &libraryPlan{wanted: libraries{}, deletes: map[*reader][]string{}, load: map[*reader][]string{}}
	for _, r := range sources {
		if err := refusals[r]; err != nil && !errors.Is(err, errNoFunctions) {
			plan.skipped = append(plan.skipped, err.Error())
		}
		for name, l := range has[r] {
			if rivals := plan.wanted.rivals(name, l); len(rivals) > 0 {
				return nil, wire.Failf("The function library %s of %s conflicts with the library %s of another server, but %w. "+
					"Load one version on all servers, or delete the other.", name, r.Address, rivals[0], errUnequal)
			}
			plan.wanted[name] = l
		}
	}
	complete := len(plan.skipped) == 0 // otherwise a library that seems to be deleted may be on the server that does not tell
	for _, r := range targets {
		if err := refusals[r]; err != nil {
			if len(plan.wanted) > 0 {
				plan.skipped = append(plan.skipped, err.Error())
			}
			continue
		}
		for name, l := range has[r] {
			_, wanted := plan.wanted[name]
			own, rivals := slices.Contains(p.Origin.Libraries, name), plan.wanted.rivals(name, l)
			if len(rivals) > 0 && !own && !p.replacesLibraries {
				return nil, wire.Failf("%s already has the function library %s, which conflicts with the pool's library %s. "+
					"Delete one of them, or replace the cluster's with --replace unless another pool uses the cluster.", r.Address, name, rivals[0])
			}
			if len(rivals) > 0 || own && !wanted && complete {
				plan.deletes[r] = append(plan.deletes[r], name)
			}
		}
		for name, l := range plan.wanted {
			if has[r][name].code != l.code {
				plan.load[r] = append(plan.load[r], name)
			}
		}
	}
	return plan, nil
}

// settled calls f again for a while if it finds that the sources have unequal libraries.
func settled(f func() error) (err error) {
	process.Until(context.Background(), 100*time.Millisecond, time.Second, func() bool { err = f(); return !errors.Is(err, errUnequal) })
	return err
}

// CheckLibraries returns an error if the pool's libraries cannot be copied to the cluster. It changes nothing. c is the result of Inspect.
func (p *Pool) CheckLibraries(j *Job, c *Census) error {
	p.Origin.Libraries = []string{}
	// A rollback also records the libraries of others, and whoever has used the cluster since an attempt may depend on those that it has left.
	if !p.Origin.Shared || !p.past.rolledBack && !c.usedSince() {
		p.Origin.Libraries = append(p.Origin.Libraries, p.past.Libraries...)
	}
	unrecorded := p.past.attempted && p.past.Libraries == nil && !p.Origin.Shared
	p.replacesLibraries = unrecorded || j.Replace && len(c.Tenants) == 0
	old, err := p.connect()
	if err != nil {
		return err
	}
	defer old.close()
	masters, err := dialAll(j.Masters)
	if err != nil {
		return err
	}
	defer masters.close()
	return settled(func() error {
		plan, err := p.planLibraries(slices.Collect(maps.Values(old)), slices.Collect(maps.Values(masters)))
		if err == nil {
			plan.warn(j.Out)
			p.warnOfKeptLibraries(j.Out, plan)
		}
		return err
	})
}

// warnOfKeptLibraries names the libraries of earlier attempts that the pool has deleted since, and that the import does not delete.
func (p *Pool) warnOfKeptLibraries(out Messages, plan *libraryPlan) {
	for _, name := range p.past.Libraries {
		if _, wanted := plan.wanted[name]; !wanted && !slices.Contains(p.Origin.Libraries, name) {
			out.Warn("*** The pool no longer has the function library %s. It is not deleted from the cluster, where others may use it.\n", name)
		}
	}
}

func (plan *libraryPlan) warn(out Messages) {
	for _, reason := range plan.skipped {
		out.Warn("*** Function libraries are not copied: %s\n", reason)
	}
}

// copyLibraries makes the libraries of the targets those of the sources. With warn, it names what a rollback has to leave out.
func (m *mover) copyLibraries(warn bool) error {
	var sources, targets []*reader
	for _, p := range m.job.parts {
		sources = append(sources, p.src.conn)
	}
	for _, k := range m.job.parts[0].sinks { // secure waits for the replicas on these connections
		targets = append(targets, k.to)
	}
	plan, err := m.planLibraries(sources, targets)
	if err != nil {
		return err
	}
	if warn && m.back {
		plan.warn(m.job.Out)
	}
	if err := m.recordLibraries(plan); err != nil {
		return err
	}
	return eachOf(targets, func(r *reader) error {
		var requests [][]string
		for _, name := range plan.deletes[r] { // first, since a function may have moved to another library
			requests = append(requests, []string{"FUNCTION", "DELETE", name})
		}
		for _, name := range plan.load[r] {
			requests = append(requests, []string{"FUNCTION", "LOAD", plan.wanted[name].code})
		}
		for _, request := range requests {
			_, err := r.Do(request...)
			if refused(err) || m.back && client.IsReply(err) { // the keys matter more to somebody who rolls back
				m.job.Out.Warn("*** A function library is not copied: %s\n", err)
			} else if err != nil {
				return about(r.Address, "does not take a function library", err)
			}
		}
		return nil
	})
}

// recordLibraries adds the libraries that are about to be loaded to the record, for a later import.
func (m *mover) recordLibraries(plan *libraryPlan) error {
	names := slices.Concat(slices.Collect(maps.Values(plan.load))...)
	if m.back { // a client may delete any of them on the old servers, and the next migration must then delete it in the cluster
		names = slices.Collect(maps.Keys(plan.wanted))
	}
	all := move.Union(m.Origin.Libraries, names)
	if len(all) == len(m.Origin.Libraries) {
		return nil
	}
	e := m.entry
	m.Origin.Libraries, e.Origin.Libraries = all, all
	return m.change(e)
}
