package ingest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/resp"
)

// What would make the migration of a pool fail later is found out before the first key is copied: missing commands, and too little memory.

// The requests that each side must allow, with enough arguments to pass the check of their number. None is executed.
var (
	sourceNeeds = []string{"psync ? -1", "scan 0", "dump k", "pttl k", "exists k", "type k", "info", "client list", "client setname a", "client kill id 0"}
	fenceNeeds  = []string{"exec", "multi", "slaveof a 0"}
	targetNeeds = []string{"scan 0", "dump k", "info", "client list", "client setname a"}
	nodeNeeds   = []string{"restore k 0 v", "unlink k"}
	// A rollback rebuilds the values by ordinary commands.
	rebuildNeeds = []string{"del k", "set k v", "rpush k v", "sadd k v", "zadd k 0 v", "hmset k f v", "pexpireat k 0"}
	// Values whose encodings differ between the two sides are compared by their contents, WAIT is for servers with replicas, and
	// a rollback restores streams.
	sometimesNeeds = []string{"replconf a b", "wait 0 0", "restore k 0 v", "get k", "lrange k 0 0", "smembers k", "hgetall k", "zrange k 0 0"}
)

// MissingCommands returns a line for each server that lacks commands. toMove is about the migration to the cluster of a job, and toRollBack
// about the rollback. sometimes is about commands that both need only in some cases.
func (p *Pool) MissingCommands(j *Job) (toMove, toRollBack, sometimes []string, err error) {
	for _, side := range []struct {
		servers    []*Server
		move, back []string
	}{
		{p.Servers, slices.Concat(fenceNeeds, sourceNeeds), slices.Concat(targetNeeds, rebuildNeeds)},
		{j.Masters, slices.Concat(targetNeeds, nodeNeeds), sourceNeeds},
	} {
		for _, s := range side.servers {
			address, missing, err := s.refuses(slices.Concat(side.move, side.back, sometimesNeeds))
			if err != nil {
				return nil, nil, nil, err
			}
			note := func(lines, needs []string) []string {
				var names []string
				for _, request := range needs {
					if missing[request] {
						names = append(names, commandOf(request))
					}
				}
				if names == nil {
					return lines
				}
				return append(lines, fmt.Sprintf("%s has renamed or denies %s", address, strings.Join(names, ", ")))
			}
			toMove, toRollBack, sometimes = note(toMove, side.move), note(toRollBack, side.back), note(sometimes, sometimesNeeds)
		}
	}
	return toMove, toRollBack, sometimes, nil
}

// commandOf returns the name of the command of a request, for the user.
func commandOf(request string) string {
	words := strings.Fields(strings.ToUpper(request))
	if words[0] == "CLIENT" {
		return words[0] + " " + words[1]
	}
	return words[0]
}

// refuses returns the requests that a server does not know or allow. They are queued in a transaction that is never executed: a server
// checks the name and the permissions of a command when it queues it.
func (s *Server) refuses(requests []string) (address string, missing map[string]bool, err error) {
	c, err := wire.Dial(s.Host, s.Port, s.Login)
	if err != nil {
		return "", nil, err
	}
	defer c.Close()
	missing = map[string]bool{}
	denies := func(text []byte) bool {
		return strings.Contains(string(text), "unknown command") || strings.Contains(string(text), "permissions to run")
	}
	// No transaction may have PSYNC, so its permission is not checked there. Not every user may ask for it in this way.
	v, err := c.Conn.Do("ACL", "DRYRUN", cmp.Or(s.Login.User, "default"), "psync", "?", "-1")
	if err != nil {
		return "", nil, c.Failed(nil, err)
	}
	missing["psync ? -1"] = !v.IsError() && denies(v.Str)
	queued := slices.DeleteFunc(slices.Clone(requests), func(r string) bool { return r == "exec" || r == "multi" })
	for _, request := range slices.Concat([]string{"exec", "multi"}, queued) {
		if v, err = c.Conn.Do(strings.Fields(request)...); err != nil {
			return "", nil, c.Failed(nil, err)
		}
		if v.IsError() && denies(v.Str) {
			missing[request] = true
		}
		if request == "multi" && v.IsError() { // the others would be executed
			break
		}
	}
	return c.Address, missing, nil
}

// CheckTypes returns an error if a key that would be copied has a type that its master in the cluster lacks. Only kvorum's types are known.
func (p *Pool) CheckTypes(j *Job) error {
	var ours slot.Set
	if err := eachInfo(j.Masters, func(m *Server, _ string, info nodeinfo.Status) error {
		for n := m.Slots.Next(0); n < slot.Count && info.Product == nodeinfo.Kvorum; n = m.Slots.Next(n + 1) {
			ours.Add(n)
		}
		return nil
	}); err != nil {
		return err
	}
	old, err := dialAll(p.sources())
	if err != nil {
		return err
	}
	defer old.close()
	count, examples := 0, ""
	for s, r := range old {
		if err := r.scanAll(func(db int, keys []string) error {
			if j.Databases != nil && !slices.Contains(j.Databases, db) {
				return nil
			}
			keys = slices.DeleteFunc(keys, func(key string) bool { return !s.has([]byte(key)) || !ours.Has(slot.Of([]byte(key))) })
			r.requests = r.requests[:0]
			for _, key := range keys {
				r.requests = resp.AppendCommandStrings(r.requests, "TYPE", key)
			}
			return r.exchange(len(keys), func(i int, v *resp.Value) {
				if _, known := client.KeyTypeOf(string(v.Str)); known || string(v.Str) == "none" {
					return
				}
				count++
				if count <= examplesShown {
					examples += fmt.Sprintf("    %q: %s\n", name{db, keys[i]}, v.Str)
				}
			})
		}); err != nil {
			return err
		}
	}
	if count > 0 {
		return wire.Failf("%d keys have types that the cluster cannot load, such as:\n%sDelete them, or move them out of the pool.", count, examples)
	}
	return nil
}

// MemoryShortage returns a line for each master of the cluster that seems to have too little memory for the pool's keys.
func (p *Pool) MemoryShortage(j *Job, c *Census) ([]string, error) {
	return j.Shortage(p.sources(), c.Leftovers() > 0 && c.Foreign() == 0)
}

// Shortage is MemoryShortage for any sources. emptied says that the present keys of the cluster are deleted first.
func (j *Job) Shortage(sources []*Server, emptied bool) ([]string, error) {
	var master [slot.Count]int
	for i, m := range j.Masters {
		for n := m.Slots.Next(0); n < slot.Count; n = m.Slots.Next(n + 1) {
			master[n] = i
		}
	}
	return shortage(sources, j.Databases, j.Masters, emptied, func(key []byte) int { return master[slot.Of(key)] })
}

// MemoryShortageBack is MemoryShortage for the old servers in a rollback.
func (p *Pool) MemoryShortageBack(j *Job) ([]string, error) {
	return shortage(j.Masters, p.databasesBack(), p.Servers, true, p.Home)
}

// shortage compares the free memory of the targets with the memory that their keys take at the sources. This is an estimate: the two
// sides may be different programs. emptied says that the present keys of the targets are deleted first.
func shortage(sources []*Server, databases []int, targets []*Server, emptied bool, targetOf func(key []byte) int) (lines []string, err error) {
	from, err := dialAll(sources)
	if err != nil {
		return nil, err
	}
	defer from.close()
	to, err := dialAll(targets)
	if err != nil {
		return nil, err
	}
	defer to.close()
	total := int64(0)
	for _, r := range from {
		info, err := r.info("default")
		if err != nil {
			return nil, err
		}
		total += info.Memory.Plain()
	}
	var needs []int64 // measured only if some target could not take everything
	for i, target := range targets {
		info, err := to[target].info("memory")
		if err != nil {
			return nil, err
		}
		fit := func(bytes int64) plan.Findings {
			return plan.Fit(to[target].Address, info.Memory, plan.Inflow{Likely: bytes, Replaces: emptied})
		}
		if len(fit(total)) == 0 {
			continue
		}
		if needs == nil {
			needs = make([]int64, len(targets))
			for s, r := range from {
				if err := r.measure(databases, s.has, func(key []byte, bytes int64) { needs[targetOf(key)] += bytes }); err != nil {
					return nil, err
				}
			}
		}
		for _, finding := range fit(needs[i]) {
			lines = append(lines, finding.String())
		}
	}
	return lines, nil
}

// measure reports the memory of each key in some databases, in all if there are none. wanted may be nil. A server without MEMORY USAGE,
// such as Redis 3.2, gives each key the average.
func (r *reader) measure(databases []int, wanted func(key []byte) bool, report func(key []byte, bytes int64)) error {
	const startupDefault = 1 << 20 // Redis before 4.0 does not tell used_memory_startup
	info, err := r.info("default")
	if err != nil {
		return err
	}
	average := max(info.Memory.Used-cmp.Or(info.Memory.Startup, startupDefault), 0) / max(info.Keys(), 1)
	return r.scanAll(func(db int, keys []string) error {
		if databases != nil && !slices.Contains(databases, db) {
			return nil
		}
		keys = slices.DeleteFunc(keys, func(key string) bool { return wanted != nil && !wanted([]byte(key)) })
		r.requests = r.requests[:0]
		for _, key := range keys {
			r.requests = resp.AppendCommandStrings(r.requests, "MEMORY", "USAGE", key)
		}
		return r.together(func() error {
			for _, key := range keys {
				v, err := r.Read()
				if err != nil {
					return r.Failed(nil, err)
				}
				if v.IsError() {
					v.Int = average
				}
				report([]byte(key), v.Int)
			}
			return nil
		})
	})
}

// Unprotected returns the addresses of the masters that may evict the migration record: they are not kvorum's, and evict keys without a TTL.
func (j *Job) Unprotected() (addresses []string, err error) {
	err = eachInfo(j.Masters, func(_ *Server, address string, info nodeinfo.Status) error {
		if info.Product != nodeinfo.Kvorum && info.Memory.Max > 0 && strings.HasPrefix(info.Memory.Policy, "allkeys") {
			addresses = append(addresses, address)
		}
		return nil
	})
	return addresses, err
}

// WarnOfMinReplicas warns of each server that counts the import for its min-replicas-to-write, because it does not know observers.
func (j *Job) WarnOfMinReplicas(servers []*Server) error {
	return eachInfo(servers, func(_ *Server, address string, info nodeinfo.Status) error {
		if !info.Observable && info.GoodReplicas != nil {
			j.Out.Warn("*** %s counts the import as a replica for min-replicas-to-write: during the import, it accepts writes with one "+
				"replica fewer.\n", address)
		}
		return nil
	})
}

// InUse returns a line for each old server that has keys and serves clients, after a restart or an aborted rollback. An error
// says that a rollback would empty a server that has never been a part of the pool.
func (p *Pool) InUse() (lines []string, err error) {
	err = eachInfo(p.Servers, func(s *Server, address string, info nodeinfo.Status) error {
		master := info.IsMaster()
		switch {
		case info.Keys() == 0, !master && slices.Contains(p.entry.Origin.RunIDs, info.RunID):
		case !p.Renames && !slices.Contains(p.entry.Names(), s.Name):
			return wire.Failf("The server %s (%s) was not a part of the migration, and has %d keys that the rollback would delete. "+
				"Take it out of the pool, or name an empty server. If it is an old server under a new name, add --same-pool.", s.Name, address, info.Keys())
		case master:
			lines = append(lines, fmt.Sprintf("%s has %d keys", address, info.Keys()))
		}
		return nil
	})
	return lines, err
}

// DumpWriters returns the addresses of the old servers that persist nothing, but write a snapshot to their disk for a new replica.
func (p *Pool) DumpWriters() (addresses []string, err error) {
	old, err := p.connect()
	if err != nil {
		return nil, err
	}
	defer old.close()
	for _, s := range p.Servers {
		writes := true
		for setting, off := range map[string]string{"save": "", "appendonly": "no", "repl-diskless-sync": "no"} {
			value, _, err := client.AskSetting(old[s].Do, setting)
			if err != nil {
				return nil, err
			}
			writes = writes && value == off
		}
		if writes {
			addresses = append(addresses, old[s].Address)
		}
	}
	return addresses, nil
}

// CheckMasters returns an error if an old server is a replica, other than by the refusal of a migration.
func (p *Pool) CheckMasters() error {
	for _, running := range p.Probe() {
		if running.IsReplica && !running.Frozen {
			return wire.Failf("The server %s (%s) is a replica. Give the pool its master, or promote it. Nothing was changed.", running.Name, running.Address)
		}
	}
	return nil
}

// eachInfo calls f with the INFO of each server, until an error.
func eachInfo(servers []*Server, f func(s *Server, address string, info nodeinfo.Status) error) error {
	all, err := dialAll(servers)
	if err != nil {
		return err
	}
	defer all.close()
	for _, s := range servers {
		info, err := all[s].info("default")
		if err == nil {
			err = f(s, all[s].Address, info)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
