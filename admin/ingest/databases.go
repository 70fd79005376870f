package ingest

import (
	"errors"
	"maps"
	"slices"
	"strconv"

	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/proxy/move"
)

// After a migration of some databases, clients can write to the cluster's other databases, too, and the old servers still have the only
// copy of what was left out. A rollback loses neither unless the operator says so.

// The values of Pool.Prefer: which side keeps a database that was not migrated, and has keys on both.
const (
	PreferCluster = "cluster"
	PreferOld     = "old"
)

// PlanRollback chooses the databases that a rollback replaces on the old servers. It returns those whose keys stay behind in the cluster,
// and those whose keys on the old servers were never migrated and are deleted.
func (p *Pool) PlanRollback(j *Job) (left, deleted []int, err error) {
	migrated := p.entry.Databases
	if p.DB != 0 && !slices.Equal(migrated, []int{p.DB}) {
		return nil, nil, wire.Failf("The pool has redis_db %d, but had another value in the migration. Change it back. Nothing was changed.", p.DB)
	}
	if migrated == nil {
		return nil, nil, nil
	}
	masters, err := dialAll(j.Masters)
	if err != nil {
		return nil, nil, err
	}
	defer masters.close()
	p.emptied = slices.Clone(migrated)
	others, err := usedDatabases(slices.Collect(maps.Values(masters)), p.databasesBack())
	if err != nil || p.DB != 0 { // clients of the old servers see no other database
		return others, nil, err
	}
	used, count, err := p.oldDatabases()
	if err != nil {
		return nil, nil, err
	}
	for _, db := range others {
		switch {
		case db < count && !used[db]:
		case p.Prefer == PreferOld:
			p.left = append(p.left, db)
			continue
		case db >= count:
			return nil, nil, wire.Failf("The cluster has keys in database %d, which the old servers lack. "+
				"--prefer old leaves these keys behind. Nothing was changed.", db)
		case p.Prefer == PreferCluster:
			deleted = append(deleted, db)
		default:
			return nil, nil, wire.Failf("Database %d was not migrated, and has keys both on the old servers and in the cluster. Choose one side: "+
				"--prefer cluster deletes those on the old servers; --prefer old leaves the cluster's behind. Nothing was changed.", db)
		}
		p.emptied = append(p.emptied, db)
	}
	return p.left, deleted, nil
}

// oldDatabases returns the databases that have keys on some old server, and the number of databases that all of them have.
func (p *Pool) oldDatabases() (used map[int]bool, count int, err error) {
	old, err := p.connect()
	if err != nil {
		return nil, 0, err
	}
	defer old.close()
	used = map[int]bool{}
	for _, r := range old {
		info, err := r.info("keyspace")
		if err != nil {
			return nil, 0, err
		}
		for db := range info.Databases {
			used[db] = true
		}
		text, _, err := client.AskSetting(r.Do, "databases")
		if err != nil {
			return nil, 0, err
		}
		if n, _ := strconv.Atoi(text); count == 0 || n < count { // a server tells a number
			count = n
		}
	}
	return used, count, nil
}

// Unmigrated returns the databases that have keys on some old server, apart from those that the record names as migrated.
func (p *Pool) Unmigrated() ([]int, error) {
	used := map[int]int64{}
	err := eachInfo(p.Servers, func(_ *Server, _ string, info nodeinfo.Status) error {
		maps.Copy(used, info.Databases)
		return nil
	})
	return slices.DeleteFunc(slices.Sorted(maps.Keys(used)), func(db int) bool {
		return p.entry.Databases == nil || slices.Contains(p.entry.Databases, db)
	}), err
}

// SelectedDatabases returns the databases that connections to the old servers have selected. Clients use them, even if they are empty now.
func (p *Pool) SelectedDatabases() ([]int, error) {
	old, err := p.connect()
	if err != nil {
		return nil, err
	}
	defer old.close()
	selected := map[int]bool{}
	for _, r := range old {
		if err := move.Disconnect(r.Do, func(c map[string]string) bool {
			db, _ := strconv.Atoi(c["db"]) // a server tells a number
			selected[db] = true
			return false
		}); err != nil {
			return nil, err
		}
	}
	return slices.Sorted(maps.Keys(selected)), nil
}

// databasesBack returns the databases of the cluster that a rollback copies; nil for all.
func (p *Pool) databasesBack() []int {
	if p.DB != 0 {
		return []int{0}
	}
	return p.emptied
}

// usedDatabases returns the databases in which some masters have other keys than migration records, apart from those in except.
func usedDatabases(masters []*reader, except []int) (used []int, err error) {
	errFound := errors.New("found")
	for _, m := range masters {
		info, err := m.info("keyspace")
		if err != nil {
			return nil, err
		}
		for db := range info.Databases {
			if slices.Contains(except, db) || slices.Contains(used, db) {
				continue
			}
			if err := m.use(db); err != nil {
				return nil, err
			}
			err := m.scan(func(keys []string) error {
				if slices.ContainsFunc(keys, func(key string) bool { return !isRecord(key) }) {
					return errFound
				}
				return nil
			})
			if err == errFound {
				used = append(used, db)
			} else if err != nil {
				return nil, err
			}
		}
	}
	slices.Sort(used)
	return used, nil
}

// checkDatabases returns an error if a database that the rollback does not copy has got its first keys since PlanRollback.
func (m *mover) checkDatabases() error {
	if !m.back || m.emptied == nil || m.DB != 0 {
		return nil
	}
	var masters []*reader
	for _, p := range m.job.parts {
		masters = append(masters, p.src.conn)
	}
	used, err := usedDatabases(masters, slices.Concat(m.emptied, m.left))
	if len(used) > 0 {
		return wire.Failf("Database %d of the cluster has got its first keys during the rollback.", used[0])
	}
	return err
}
