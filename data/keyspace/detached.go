package keyspace

// Databases that no client sees yet: a replica loads its master's data into them while its own
// clients still see the old data.

// NewDetached returns as many empty databases as the keyspace has. No client sees them. Keys are
// stored in them as in others, under the same locks of shards, but nobody is told of these changes.
func (ks *Keyspace) NewDetached() []*DB {
	list := make([]*DB, len(ks.dbs))
	for i := range list {
		list[i] = &DB{ks: ks, index: i, unseen: true}
		list[i].reset()
	}
	return list
}

// Adopt puts the data of the detached databases fresh in the place of all data of the keyspace.
// Reclaim frees the old data. The caller is exclusive.
func (ks *Keyspace) Adopt(fresh []*DB, nowMs int64) {
	for i, db := range ks.dbs {
		ks.touchWatched(db, fresh[i], nowMs)
		d := db.content() // also if no key is left: walks may still go through the tables
		d.sections = db.takeSections()
		ks.detach(d)
		db.tables, db.groups = fresh[i].tables, fresh[i].groups
		db.reserved.replace(fresh[i].reserved.names)
		ks.signalAll(db)
	}
	ks.flushes.Add(1)
	ks.countHidden()
}

// FreeDetached hands detached databases that are not needed any more to Reclaim.
func (ks *Keyspace) FreeDetached(list []*DB) {
	for _, db := range list {
		ks.detach(db.content())
	}
}
