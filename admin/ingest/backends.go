package ingest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"kvorum/admin/wire"
	"kvorum/client"
	"kvorum/process"
	"kvorum/proxy/move"
)

// The import copies each key from the server on which its own file looks for it. A proxy that looks elsewhere, from the start or since a
// reload, would lose its keys at the cutover. So the proxies' reports are compared with the import before any change, and in the cutover.

// unidentified says that a proxy has a server at another address than the import, and has not told its run_id. It may do so soon.
type unidentified struct{ proxy, server, address string }

func (u unidentified) Error() string {
	return fmt.Sprintf("The proxy %s has the server %s at another address than this command (%s), and INFO does not show that it is the same. "+
		"Use the same addresses, or make sure that the proxy reaches the server and may run INFO.", u.proxy, u.server, u.address)
}

// AwaitProxies returns the results of Reports as soon as they show that the proxies look for keys where the import does, or else an error
// after ReportWaitMax. required may object to the reports of the pool's running proxies.
func (p *Pool) AwaitProxies(ctx context.Context, required func(alive map[string]move.Report) error) (own, others map[string]move.Report, err error) {
	for waited := range process.Polls(ctx, 50*time.Millisecond, process.Forever) { // a proxy reports once a second
		if err := withRetries(ctx, func() (err error) { own, others, err = p.Reports(); return err }); err != nil {
			return nil, nil, err
		}
		if err = required(alive(own)); err == nil {
			p.running = p.Probe()
			err = p.checkProxies(own, others)
		}
		if err == nil || waited > ReportWaitMax {
			break
		}
	}
	return own, others, err
}

// alive returns the reports of the proxies that are running.
func alive(reports map[string]move.Report) map[string]move.Report {
	reports = maps.Clone(reports)
	maps.DeleteFunc(reports, func(_ string, r move.Report) bool { return r.Age >= ReportWaitMax })
	return reports
}

// checkProxies returns an error if a proxy of the pool looks for a key elsewhere than the import, or has left the pool.
func (p *Pool) checkProxies(own, others map[string]move.Report) error {
	for name := range others {
		if _, known := p.proxies[name]; known {
			return wire.Failf("The proxy %s has got other servers during the migration.", name)
		}
	}
	var errUnreached error
	fitting := map[string][]string{}
	for name, r := range own {
		was, known := p.proxies[name]
		if !known && r.Age >= ReportWaitMax { // one that is known may have changed, and served clients, before it fell silent
			continue
		}
		if len(r.Addresses) == 0 && len(was) > 0 { // a proxy for Codis has restarted, and waits for its slots
			continue
		}
		if r.Placement != p.Placement {
			return wire.Failf("The proxy %s looks for keys on other servers than this command does. All need the same servers, hash and database.", name)
		}
		if len(r.SplitTags) > 0 {
			return p.errSplitTags(name, r)
		}
		err := p.checkBackends(name, r)
		switch {
		case err == nil:
			fitting[name] = r.Addresses
		case known || p.isReached(r):
			return err
		default: // it serves no keys, and finds out whether this is its pool when a server answers
			errUnreached = err
		}
	}
	if len(fitting) == 0 && errUnreached != nil {
		return errUnreached
	}
	maps.Insert(fitting, maps.All(p.proxies))
	p.proxies = fitting
	return nil
}

// errSplitTags returns the error for a proxy that has seen commands whose keys share a hash tag but not an old server.
func (p *Pool) errSplitTags(proxy string, r move.Report) error {
	harm := "They keep all their keys on the first key's server, where the import does not look, so writes would be lost. " +
		"Stop the clients that send them, reload the proxies, migrate with --strays take, and then start these clients again."
	if p.entry.InCluster {
		harm = `After a rollback they would not find their keys. Give the pool hash_tag: "{}" in all its files, and reload the proxies.`
	}
	if p.entry.InCluster && p.entry.Databases != nil && p.DB == 0 {
		harm = `After a rollback they would not find their keys. With hash_tag: "{}" in all files of the pool they would, but clients would ` +
			"then miss keys with a tag in the databases that were not migrated. If those have such keys, stay on the cluster."
	}
	return wire.Failf("The proxy %s has seen commands whose keys share a {hash tag} but hash to different old servers: %s. %s",
		proxy, strings.Join(slices.Sorted(maps.Keys(r.SplitTags)), ", "), harm)
}

// isReached reports whether a proxy has reached one of its servers, or has the address of one of the pool's.
func (p *Pool) isReached(r move.Report) bool {
	return move.Overlap(r.Addresses, p.Identity.Addresses) ||
		slices.ContainsFunc(slices.Collect(maps.Values(r.Backends)), func(b move.Backend) bool { return b.Reached })
}

// checkBackends returns an error unless a proxy has the import's server under each name.
func (p *Pool) checkBackends(proxy string, r move.Report) error {
	for _, s := range p.Servers {
		b, reported := r.Backends[s.Name]
		at := slices.IndexFunc(p.running, func(running move.Process) bool { return running.Name == s.Name })
		switch {
		case !reported: // the placement of Codis has the addresses
		case b.RunID != "" && at >= 0:
			if !b.Is(p.running[at]) {
				return wire.Failf("The proxy %s has another server under the name %s than this command, so keys would be lost. "+
					"All need the same servers.", proxy, s.Name)
			}
		case b.Address == client.Address(s.Host, s.Port):
		case b.Address == "" && move.Overlap(r.Addresses, p.Identity.Addresses): // both ask the same Sentinel
		default:
			return wire.Failf("%w", unidentified{proxy, s.Name, client.Address(s.Host, s.Port)})
		}
	}
	return nil
}

// checkProxiesNow does in a cutover what AwaitProxies does, without waiting.
func (m *mover) checkProxiesNow() error {
	own, others, err := m.Reports()
	if err != nil {
		return fmt.Errorf("%w\nThe reports of the proxies cannot be read: %w", errTooSlow, err)
	}
	err = m.checkProxies(own, others)
	if errors.As(err, new(unidentified)) { // the proxy may have started just now
		return fmt.Errorf("%w\n%w", errTooSlow, err)
	}
	return err
}
