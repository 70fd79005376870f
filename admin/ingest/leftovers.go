package ingest

import (
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvorum/admin/wire"
	"kvorum/client"
	"kvorum/proxy/move"
	"kvorum/resp"
)

// Before a pool's keys are copied, every key that the cluster already has must be accounted for. A leftover of an earlier attempt or of a
// rollback would bring back a key that clients have deleted since, so it is deleted. A key of another application is live data, so it is
// never deleted. Where neither the journal nor the record tells the two apart, the operator has to.
//
// The journal has only names. Once others use the cluster, a key with such a name may be theirs: they may have overwritten it, or created it
// after a FLUSHALL.

// owner says what a key of the cluster is.
type owner uint8

const (
	foreign  owner = iota // not the pool's: it stays
	leftover              // an outdated copy of a key of the pool: it is deleted
	clashing              // foreign, and the pool has a key of the same name
	doubtful              // foreign or leftover
	disputed              // an attempt has sent a key of this name, and another pool may have written it since
	owners
)

// The values of Pool.Leftovers: what the operator has decided about doubtful keys.
const (
	DeleteLeftovers = "delete"
	KeepLeftovers   = "keep"
)

const examplesShown = 10

// past is what the record said about earlier migrations when the import began.
type past struct {
	move.Origin
	attempted  bool // an import has begun before
	rolledBack bool // the last thing that happened is a rollback
	forgotten  bool // there is a journal but no record: the migration was abandoned, and anybody may have written its keys since
}

// Census is the keys that the cluster has before the copy.
type Census struct {
	count    [owners]int
	examples [owners][]name
	foreign  []uint64 // hashes of the foreign keys
	deleted  []uint64 // hashes of the leftovers
	replaced int      // clashing keys that Job.Replace has made leftovers
	shared   bool     // it is known that somebody else has keys in the cluster
	sent     int      // leftovers that the journal names
	gone     int      // those of them that the pool no longer has
	newer    int      // keys that somebody else has created since the last attempt began

	// Other pools, by their names.
	Tenants    []string // their clients use the cluster, or may do so at any moment
	abandoned  []string // they seem to have had the same servers, and an attempt or a rollback may have left keys
	Lookalikes []string // they have moved from an address of this pool, and perhaps from its servers
}

// Leftovers returns the number of keys that the import deletes first.
func (c *Census) Leftovers() int { return c.count[leftover] }

// Foreign returns the number of keys that stay in the cluster.
func (c *Census) Foreign() int { return c.count[foreign] }

// LeftoverExamples returns some of the keys that the import deletes first, one on each line.
func (c *Census) LeftoverExamples() string { return c.list(leftover) }

// ForeignExamples returns some of the keys that stay in the cluster, one on each line.
func (c *Census) ForeignExamples() string { return c.list(foreign) }

// MayRevive reports whether the keys that stay may be deleted keys of the pool: the cluster has others of its keys, and no record says why.
func (c *Census) MayRevive() bool { return c.replaced > 0 && c.Foreign() > 0 }

// MayDeleteLive reports whether the leftovers may be live data by now: others use the cluster, or have since the journal was written.
// replace says that the operator has given up an application's keys whose names the pool has, too.
func (c *Census) MayDeleteLive(replace bool) bool {
	if replace && len(c.Tenants) == 0 {
		return c.gone > 0 && c.usedSince()
	}
	return c.sent > 0 && c.usedSince()
}

func (c *Census) usedSince() bool { return len(c.Tenants) > 0 || c.newer > 0 || c.Foreign() > 0 }

func (c *Census) list(o owner) (text string) {
	for _, n := range c.examples[o] {
		text += fmt.Sprintf("    %q\n", n.String())
	}
	return text
}

func (c *Census) total() (keys int) {
	for _, n := range c.count {
		keys += n
	}
	return keys
}

// Inspect accounts for the keys that the cluster has, and changes nothing. An error says why the pool's keys cannot be copied there.
func (p *Pool) Inspect(j *Job) (*Census, error) {
	if err := p.FindJournal(j); err != nil {
		return nil, err
	}
	p.past = past{Origin: p.entry.Origin, attempted: p.entry.Step != "", rolledBack: p.entry.Step == move.Moved}
	if earlier := p.earlierJournal(j); !p.past.attempted && earlier.path != "" { // the record has been deleted since
		p.past.Shared = len(earlier.own) > 0
		if j.Resume { // the operator says that this import continues that of the journal
			p.past.attempted = true
			p.past.ID = earlier.of.id
		} else {
			p.past.forgotten = true
		}
	}
	if j.Resume && !p.past.attempted {
		return nil, wire.Failf("No import of this pool to this cluster was interrupted. Leave out --resume.")
	}
	masters, err := dialAll(j.Masters)
	if err != nil {
		return nil, err
	}
	defer masters.close()
	c, err := p.census(j, slices.Collect(maps.Values(masters)), false)
	if err != nil {
		return nil, err
	}
	p.Origin.ID = p.past.ID
	if p.past.ID == "" || p.past.rolledBack || c.total() == 0 {
		p.Origin.ID = rand.Text() // older journals say nothing about the keys from now on
	}
	p.Origin.Shared = c.shared || c.Foreign() > 0
	p.announced = slices.Sorted(slices.Values(c.deleted))
	return c, nil
}

// deleteLeftovers deletes the leftovers, and begins the journal. The entry belongs to this import, and earlier ones cannot write any more.
// It uses the connections of the sinks, which a later import ends.
func (p *Pool) deleteLeftovers(j *Job) error {
	var masters []*reader
	for _, k := range j.parts[0].sinks {
		masters = append(masters, k.to)
	}
	c, err := p.census(j, masters, true)
	if err != nil {
		return err
	}
	j.Replace = false // it has done its work: a key that appears from now on is another application's
	if len(c.deleted) > 0 {
		// The last snapshots have the leftovers, and a node that restarts gets them back. Until there are newer ones, the journal names them.
		if err := p.beginJournal(j, c.foreign, c.deleted); err != nil {
			return err
		}
		if err := p.trySnapshots(j); err != nil {
			return err
		}
		_ = j.journal.close() // it is replaced
	}
	return p.beginJournal(j, c.foreign, nil)
}

// beginJournal replaces the journal. foreign are the hashes of the cluster's other keys, and brought those of keys that count as sent.
func (p *Pool) beginJournal(j *Job, foreign, brought []uint64) (err error) {
	j.journal, err = newJournal(j.Journal, p.journalTitle(), j.Masters, foreign, brought...)
	if err != nil {
		return err
	}
	j.journal.sends = len(foreign)+len(brought) > 0 // the next attempt needs the lists even if this one copies nothing
	for _, part := range j.parts {
		for _, k := range part.sinks {
			k.journal = j.journal
		}
	}
	return nil
}

// census classifies all keys of the masters, and with sweep deletes the leftovers.
func (p *Pool) census(j *Job, masters []*reader, sweep bool) (*Census, error) {
	others, err := p.otherPools(masters)
	if err != nil {
		return nil, err
	}
	c := &Census{}
	if err := p.checkOtherPools(others, masters, c); err != nil {
		return nil, err
	}
	old, err := p.connect()
	if err != nil {
		return nil, err
	}
	defer old.close()
	earlier := p.earlierJournal(j)
	for _, m := range masters {
		if err := m.scanAll(func(db int, keys []string) error {
			keys = slices.DeleteFunc(keys, func(key string) bool { return db == 0 && isRecord(key) })
			inPool, err := p.has(old, j, db, keys)
			if err != nil {
				return err
			}
			m.requests = m.requests[:0]
			unlinks := 0
			for _, key := range keys {
				n := name{db, key}
				o := p.decide(p.classify(n, inPool[key], earlier, c), j, c)
				if o == leftover && sweep && !p.mayDelete(n) {
					o = clashing
				}
				c.add(n, o)
				if o == leftover && sweep {
					m.requests = resp.AppendCommandStrings(m.requests, "UNLINK", key)
					unlinks++
				}
			}
			if unlinks == 0 {
				return nil
			}
			return m.exchange(unlinks, func(int, *resp.Value) {})
		}); err != nil {
			return nil, err
		}
	}
	return c, p.objection(c)
}

func isRecord(key string) bool { return strings.HasPrefix(key, move.Key("")) }

func (c *Census) add(n name, o owner) {
	c.count[o]++
	if len(c.examples[o]) < examplesShown {
		c.examples[o] = append(c.examples[o], n)
	}
	switch o {
	case foreign:
		c.foreign = append(c.foreign, n.hash())
	case leftover:
		c.deleted = append(c.deleted, n.hash())
	}
}

// mayDelete reports whether a leftover may be deleted. With KeepLeftovers, one that has appeared since the operator was asked is live data.
func (p *Pool) mayDelete(n name) bool {
	_, found := slices.BinarySearch(p.announced, n.hash())
	return found || p.Leftovers != KeepLeftovers
}

// has returns which keys of a database of the cluster the import would copy from the old servers.
func (p *Pool) has(old connections, j *Job, db int, keys []string) (map[string]bool, error) {
	from := db
	switch {
	case p.DB != 0 && db == 0:
		from = p.DB
	case p.DB != 0, j.Databases != nil && !slices.Contains(j.Databases, db):
		return nil, nil
	}
	byHome := map[*reader][]string{}
	for _, key := range keys {
		home := old[p.Servers[p.Home([]byte(key))]]
		byHome[home] = append(byHome[home], key)
	}
	found := map[string]bool{}
	for home, keys := range byHome {
		err := home.use(from)
		if client.IsReply(err) { // the server has fewer databases than the cluster
			continue
		}
		if err != nil {
			return nil, err
		}
		there, err := home.exist(keys)
		if err != nil {
			return nil, err
		}
		for i, key := range keys {
			found[key] = there[i]
		}
	}
	return found, nil
}

// classify returns what is known about a key of the cluster. earlier is the journal on this machine, which may be empty or outdated.
func (p *Pool) classify(n name, inPool bool, earlier *Journal, c *Census) owner {
	was := p.past
	retry := was.attempted && !was.rolledBack
	sameAttempts := retry && was.ID != "" && earlier.of.id == was.ID
	// A journal of version 4044435a knows what it has sent, but takes the leftovers of other machines for foreign keys.
	sentByPool := earlier.hasBrought(n) && (sameAttempts || retry && was.ID == "")
	// The newest attempt has deleted the leftovers of all others. So where others write, a key that it has not sent is theirs.
	newest := sameAttempts && earlier.of.writer != "" && earlier.of.writer == was.Import
	othersWrote := newest && c.shared
	wasThere := othersWrote || sameAttempts && earlier.had(n) || !was.attempted && len(c.abandoned) == 0
	if newest && !sentByPool && !earlier.had(n) {
		c.newer++
	}
	switch {
	case sentByPool && (len(c.Tenants) == 0 || p.Leftovers == DeleteLeftovers):
		c.sent++
		if !inPool {
			c.gone++
		}
		return leftover
	case sentByPool && p.Leftovers == "":
		return disputed
	case sentByPool && inPool:
		return clashing
	case sentByPool:
		return foreign
	case was.forgotten && !inPool && earlier.hasBrought(n):
		return doubtful
	case wasThere && !inPool:
		return foreign
	case !inPool:
		return doubtful
	case was.rolledBack && !c.shared && p.Leftovers != KeepLeftovers: // a rollback also copies the keys of somebody who has used the cluster meanwhile
		return doubtful
	case retry && !wasThere && !c.shared && !newest && p.Leftovers != KeepLeftovers: // with that choice, somebody else uses the cluster
		return leftover
	}
	return clashing
}

// decide applies the options of the operator to the result of classify.
func (p *Pool) decide(o owner, j *Job, c *Census) owner {
	switch {
	case o == clashing && j.Replace && len(c.Tenants) == 0 && !p.past.rolledBack:
		if !p.past.attempted {
			c.replaced++
		}
		return leftover
	case o == foreign && j.Replace && p.Leftovers == DeleteLeftovers && !p.past.attempted && !c.shared: // the record may have been deleted
		return leftover
	case o == doubtful && p.Leftovers == DeleteLeftovers && !c.shared:
		return leftover
	case o == doubtful && p.Leftovers == KeepLeftovers:
		c.newer++ // the operator takes it for somebody else's, who may use names of the journal, too
		return foreign
	}
	return o
}

// objection returns an error if the cluster has keys that can be neither deleted nor kept.
func (p *Pool) objection(c *Census) error {
	const keep = "--leftovers keep leaves them all, and clients of the pool will see them."
	doubts, clashes := c.count[doubtful], c.count[clashing]
	switch {
	case c.count[disputed] > 0:
		return wire.Failf("The cluster has %d keys with names that an earlier attempt has copied, such as:\n%sThey may be live data of the pool %s by now, "+
			"whose import or clients may have written them since. --leftovers delete deletes them, and is right only if no other pool uses any of these names. "+
			"Otherwise use a cluster of its own for this pool, or delete this pool's keys by name; then %s",
			c.count[disputed], c.list(disputed), strings.Join(c.Tenants, ", "), keep)
	case doubts+clashes == 0:
		return nil
	case p.past.rolledBack && (c.shared || p.Leftovers == KeepLeftovers):
		return wire.Failf("The cluster has %d keys after the rollback, such as:\n%sSome are outdated keys of this pool, and some are live data of the "+
			"cluster's other users, of which the rollback has given the old servers copies. Only you can tell them apart: delete this pool's keys "+
			"in the cluster, delete the others' keys on the old servers, and add --leftovers keep. Or use a cluster of its own for this pool.",
			doubts+clashes, c.list(clashing)+c.list(doubtful))
	case doubts > 0 && c.shared:
		return wire.Failf("The cluster has %d keys that the pool does not have, such as:\n%sThey may be keys that the pool's clients have deleted, or live "+
			"data of the cluster's other users. Use a cluster of its own for this pool, or delete the pool's keys by name; then %s", doubts, c.list(doubtful), keep)
	case doubts > 0 && p.past.rolledBack:
		return wire.Failf("The cluster still has %d keys after the rollback, such as:\n%sKeys that clients have deleted since would return. "+
			"If only this pool has used the cluster, add --leftovers delete. Otherwise delete the pool's keys by name; then %s", doubts, c.list(doubtful), keep)
	case doubts > 0 && len(c.abandoned) > 0:
		return wire.Failf("The cluster has %d keys that the pool does not have, such as:\n%sThe incomplete migration of the pool %s may have left them. "+
			"--leftovers delete is right if no client uses the cluster; %s", doubts, c.list(doubtful), strings.Join(c.abandoned, ", "), keep)
	case doubts > 0 && p.past.forgotten:
		return wire.Failf("The cluster has %d keys that the pool does not have, such as:\n%sAn earlier attempt, whose record has been deleted, may have left "+
			"them, or they are live data. --leftovers delete is right if no client uses the cluster; %s", doubts, c.list(doubtful), keep)
	case doubts > 0 && c.newer > 0:
		return wire.Failf("The cluster has %d keys that the pool does not have, such as:\n%sThe journal of the last attempt does not name them, so they are "+
			"probably live data of another application. --leftovers delete is right if no client uses the cluster; %s", doubts, c.list(doubtful), keep)
	case doubts > 0:
		return wire.Failf("The cluster has %d keys that the pool does not have, such as:\n%sAn earlier attempt may have copied them before clients deleted "+
			"them, and this machine has no journal that tells. Run the same command on the machine of that attempt, or decide: "+
			"--leftovers delete is right if only this pool has used the cluster; %s", doubts, c.list(doubtful), keep)
	}
	advice := "--replace overwrites keys of the cluster."
	if c.shared {
		advice = "They may be live data of the cluster's other users: delete each of these keys on the side that does not need it, or use a cluster of its own for this pool."
	}
	return wire.Failf("The cluster already has %d of the pool's keys, such as:\n%s%s", clashes, c.list(clashing), advice)
}

// SharesCluster reports whether it is known that the cluster has live keys of others, and whether it may have outdated ones of other pools.
func (p *Pool) SharesCluster(j *Job) (live, outdated bool, err error) {
	masters, err := dialAll(j.Masters)
	if err != nil {
		return false, false, err
	}
	defer masters.close()
	others, err := p.otherPools(slices.Collect(maps.Values(masters)))
	tenant := slices.ContainsFunc(slices.Collect(maps.Values(others)), func(e move.Entry) bool { return e.InCluster })
	return p.entry.Origin.Shared || tenant, len(others) > 0, err
}

// otherPools returns the entries of the other pools that have begun a migration to the cluster, by the pools' names.
func (p *Pool) otherPools(masters []*reader) (map[string]move.Entry, error) {
	all := map[string]move.Entry{}
	for _, m := range masters {
		if err := m.use(0); err != nil {
			return nil, err
		}
		if err := m.scanMatching(move.Key("*"), func(keys []string) error {
			for _, key := range keys {
				pool := strings.TrimPrefix(key, move.Key(""))
				if pool == p.Name {
					continue
				}
				store := p.Store.OfPool(pool)
				e, err := store.Load()
				store.Close()
				if err != nil && !strings.Contains(err.Error(), "WRONGTYPE") { // a key that is no hash is a client's
					return wire.Failf("The migration record of the pool %s cannot be read: %w", pool, err)
				}
				if e.Step != "" {
					all[pool] = e
				}
			}
			return nil
		}); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// checkOtherPools notes in c who else uses the cluster, which has one keyspace for all. An error says that the pool's servers have moved there
// under another name.
func (p *Pool) checkOtherPools(others map[string]move.Entry, masters []*reader, c *Census) error {
	keys := int64(0)
	for _, m := range masters {
		info, err := m.info("keyspace")
		if err != nil {
			return err
		}
		keys += info.Keys()
	}
	shared := p.past.Shared
	for _, pool := range slices.Sorted(maps.Keys(others)) {
		e := others[pool]
		sameServers := move.Overlap(e.Origin.RunIDs, p.Origin.RunIDs)
		underWay := e.Step == move.Copying || e.Step == move.Closing
		switch {
		case sameServers && e.InCluster:
			return wire.Failf("The keys of these servers have moved to the cluster already, as the pool %s. What the servers still have is outdated. "+
				"Call the pool %[1]s again. If the servers have new data by now, and no file has that pool with moves_to, delete the key %s.", pool, move.Key(pool))
		case e.InCluster, underWay && !sameServers:
			c.Tenants = append(c.Tenants, pool)
		}
		switch {
		case !sameServers && !move.Overlap(e.Origin.Addresses, p.Origin.Addresses):
		case e.InCluster:
			c.Lookalikes = append(c.Lookalikes, pool)
		default:
			c.abandoned = append(c.abandoned, pool)
		}
		shared = shared || e.Origin.Shared
	}
	c.shared = len(c.Tenants) > 0 || keys > 0 && shared
	return nil
}
