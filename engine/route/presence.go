package route

import (
	"bytes"

	"kvorum/command"
	"kvorum/data/keyspace"
)

// While a slot moves key by key, each key of each database is on one of two nodes. A name in two databases is two keys,
// of which one may have moved and the other one not.

// presence says which keys of a request this node has.
type presence struct {
	have, missing int
	several       bool // the request uses more than one key, so a redirection because of one key says nothing about the others
	crosses       bool // a command carries a value to another database: MOVE, or COPY with DB

	// keepsExpired lets keys count that have expired and are not deleted yet. With min-sync-replicas no client is sent on because
	// of a clock: the next master's clock may be behind, and the key would be here again.
	keepsExpired bool

	firstDB   *keyspace.DB // database of the first key; nil before the first key
	firstName []byte
}

// add looks for a key, whose shard is locked.
func (p *presence) add(db *keyspace.DB, k keyspace.Key, nowMs int64) {
	if e := db.Find(k); e.OK() && (p.keepsExpired || !e.Expired(nowMs)) {
		p.have++
	} else {
		p.missing++
	}
	if p.firstDB == nil {
		p.firstDB, p.firstName = db, k.Bytes
	}
	p.several = p.several || db != p.firstDB || !bytes.Equal(k.Bytes, p.firstName)
}

// findKeys looks for the keys of a request, each in the database in which the request uses it. The keys are locked.
func (r *Router) findKeys(s *command.Session, spec *command.Spec, args [][]byte, keys []keyspace.Key, nowMs int64) (p presence) {
	p.keepsExpired = r.request.target != nil && r.host.InGroup()
	if spec.Mode == command.Transaction && s.Txn != nil && r.ks.DBCount() > 1 {
		r.findQueuedKeys(&p, s.DB, s.Txn.Queue, nowMs)
		return p
	}
	for i := range keys {
		p.add(s.DB, keys[i], nowMs)
	}
	p.crosses = r.crosses(s.DB, spec, args)
	// The node that has sent the client here has looked for the keys of a script in the script's first database only.
	p.several = p.several || s.Flags&command.InScript != 0 && s.DB != r.scriptDB
	return p
}

// findQueuedKeys is look for the commands of a transaction that begins in the database db.
func (r *Router) findQueuedKeys(p *presence, db *keyspace.DB, queue []command.Queued, nowMs int64) {
	for _, q := range queue {
		if q.Spec.Selects() {
			if next := r.database(q.Spec.HighestDB(q.Args)); next != nil {
				db = next
			}
		}
		r.refs, _ = q.Spec.AppendKeys(q.Args, r.refs[:0]) // a command without keys has none
		for _, ref := range r.refs {
			p.add(db, r.ks.Key(q.Args[ref.Arg]), nowMs)
		}
		p.crosses = p.crosses || r.crosses(db, q.Spec, q.Args)
	}
}

// crosses reports whether a command carries a value from the database db to another one.
func (r *Router) crosses(db *keyspace.DB, spec *command.Spec, args [][]byte) bool {
	if spec.TargetDB == nil {
		return false
	}
	to := r.database(spec.TargetDB(args))
	return to != nil && to != db
}

// database returns the database of a number that a client has sent, nil if there is none.
func (r *Router) database(number int64) *keyspace.DB {
	if number < 0 || number >= int64(r.ks.DBCount()) {
		return nil
	}
	return r.ks.DB(int(number))
}
