package keys

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strconv"

	"kvorum/admin/reach"
	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/base/slot"
	"kvorum/client"
)

// RENAMENX works only if both names belong to one slot, or behind a proxy to one backend. Otherwise the key is copied and then deleted:
//
//	source                         target
//	WATCH old, DUMP, PTTL
//	MULTI, UNLINK old                           an ACL refuses here, before anything has changed
//	                               RESTORE new  fails if the new name exists
//	                               WATCH new
//	EXEC                                        aborted if somebody has written to the old key; then
//	                               UNLINK new   unless somebody has written to that one, too
//
// No write is lost at any step, except those of consumer groups, which WATCH does not notice. If a connection breaks, both keys may remain.

// copiedBytesMax bounds a key that is renamed by copying: DUMP and RESTORE block a server, and the value passes through the dashboard.
const copiedBytesMax = 16 << 20

// rename gives the key of an edit its new name, and returns its new place.
func (s Store) rename(ctx context.Context, e *edit) (Place, error) {
	to := Place{Key: text.Escape(e.name), Group: e.Group}
	if e.name == "" {
		return to, text.Say("error.nameless")
	}
	group, elsewhere, err := s.destination(ctx, e)
	if err != nil {
		return to, err
	}
	if !elsewhere {
		return to, e.wantOne("error.exists", "RENAMENX", e.name)
	}
	to.Group = group
	if e.Confirmed != "ask.groups" && e.hasGroups() {
		return to, text.Say("ask.groups")
	}
	payload, ttlMs, err := e.dump()
	if err != nil {
		return to, err
	}
	if err := e.queueUnlink(); err != nil {
		return to, err
	}
	err = s.withKey(ctx, to, func(target keyConn) error {
		if _, err := target.about("RESTORE", strconv.FormatInt(ttlMs, 10), payload); err != nil {
			return err
		}
		return finishRename(e.keyConn, target)
	})
	if client.IsReply(err, "BUSYKEY") {
		return to, text.Say("error.exists")
	}
	return to, err
}

// destination reports whether the new name of a key belongs to another slot, or to another backend of a proxy. group is then the master
// that gets the copy, or "" if the cluster or the proxy takes it there.
func (s Store) destination(ctx context.Context, e *edit) (group string, elsewhere bool, err error) {
	if s.Overview.Cluster {
		return "", slot.Of([]byte(e.key)) != slot.Of([]byte(e.name)), nil
	}
	own := s.Overview.GroupOf(e.Address)
	inOwnGroup := func(backend string) bool {
		n := s.Overview.Resolve(backend)
		return n != nil && own != nil && s.Overview.GroupOf(n.Address) == own
	}
	proxies := s.Overview.Where(func(n *survey.Node) bool {
		return n.Role == survey.Proxy && (n.Address == e.Address || slices.ContainsFunc(n.Backends, inOwnGroup))
	})
	if s.Overview.HasOneMaster() || len(proxies) == 0 && e.Confirmed == "ask.unrouted" {
		return "", false, nil
	}
	if len(proxies) == 0 { // twemproxy, or the application itself, may place the keys
		return "", false, text.Say("ask.unrouted", e.Address)
	}
	answered := false
	for _, proxy := range proxies { // pools may share a backend
		if !proxy.Works() {
			continue
		}
		group, elsewhere, err = s.destinationInPool(ctx, e, proxy.Address)
		if err == nil && elsewhere {
			return group, true, nil
		}
		answered = answered || err == nil
	}
	if answered || e.Confirmed == "ask.unplaced" || e.Address == proxies[0].Address { // a proxy checks RENAMENX itself
		return "", false, nil
	}
	return "", false, text.Say("ask.unplaced", proxies[0].Address, e.Address)
}

// destinationInPool is destination as a proxy sees it. A key that the proxy would not find is not the proxy's to place.
func (s Store) destinationInPool(ctx context.Context, e *edit, proxy string) (group string, elsewhere bool, err error) {
	c, err := reach.Dial(ctx, proxy, s.Login)
	if err != nil {
		return "", false, err
	}
	defer c.Close()
	replies, err := c.Batch([]string{"PROXY", "WHERE", e.key}, []string{"PROXY", "WHERE", e.name})
	if err := cmp.Or(err, c.Failed(replies...)); err != nil {
		return "", false, err
	}
	from, to := reach.NamedBy(ctx, proxy, string(replies[0].Str)), reach.NamedBy(ctx, proxy, string(replies[1].Str))
	if from == to || e.Address == proxy {
		return "", from != to, nil
	}
	source, target := s.Overview.Resolve(from), s.Overview.Resolve(to)
	if source == nil || target == nil || s.Overview.GroupOf(target.Address) == nil {
		return "", false, text.Say("error.node", to)
	}
	if source.Address != e.Address {
		return "", false, nil
	}
	if _, err := c.Do("SELECT", "1"); !client.IsReply(err, oneDatabase) {
		return s.Overview.GroupOf(target.Address).Name, true, nil
	}
	// The pool has a redis_db, which is not 0 and which the proxy calls 0. So only a key of another database can be the pool's.
	v, err := c.Do("EXISTS", e.key)
	return s.Overview.GroupOf(target.Address).Name, s.Database != 0 && v.Int == 1, err
}

// oneDatabase is how a pool with redis_db refuses SELECT.
const oneDatabase = "ERR DB index is out of range: clients of this pool have only database 0"

// hasGroups reports whether the key is a stream that has consumer groups, or may have.
func (c keyConn) hasGroups() bool {
	if kind, _ := c.about("TYPE"); string(kind.Str) != "stream" { // dump reports a key that cannot be read
		return false
	}
	groups, err := c.send("XINFO", "GROUPS", c.key)
	return err != nil || len(groups.Elems) > 0
}

// dump watches the key, and returns its serialized value and its TTL for RESTORE.
func (c keyConn) dump() (payload string, ttlMs int64, err error) {
	if _, err := c.about("WATCH"); err != nil {
		return "", 0, err
	}
	tooLarge := text.Say("error.rename.large", copiedBytesMax>>20)
	if v, _ := c.send(usageCommand(c.key)...); v.Int > copiedBytesMax { // without an answer, the budget below is the only limit
		return "", 0, tooLarge
	}
	v, err := c.skim(reach.Budget{Total: copiedBytesMax, Head: math.MaxInt}, "DUMP", c.key)
	if errors.Is(err, reach.ErrTooLarge) {
		return "", 0, tooLarge
	}
	if err != nil {
		return "", 0, err
	}
	ttl, err := c.about("PTTL")
	switch {
	case err != nil:
		return "", 0, err
	case ttl.Int == -1:
		return string(v.Str), 0, nil
	case v.Null || ttl.Int <= 0: // RESTORE would take the TTL 0 for none
		return "", 0, text.Say("error.gone")
	}
	return string(v.Str), ttl.Int, nil
}

// queueUnlink begins a transaction that deletes the key.
func (c keyConn) queueUnlink() error {
	if _, err := c.send("MULTI"); err != nil {
		return err
	}
	_, err := c.Do("UNLINK", c.key)
	return err
}

// exec ends a transaction, and reports whether it has run.
func (c keyConn) exec() (ran bool, err error) {
	v, err := c.Do("EXEC")
	err = cmp.Or(err, c.Failed(v.Elems...))
	return err == nil && !v.Null, err
}

// finishRename deletes the old key, or the copy if the old key has changed. Its errors are phrases, because a redirect must not make
// the caller begin again.
func finishRename(source, target keyConn) error {
	_, errWatch := target.about("WATCH")
	ran, err := source.exec()
	if ran {
		return nil
	}
	if cmp.Or(err, errWatch) == nil && target.queueUnlink() == nil {
		if undone, _ := target.exec(); undone { // otherwise both keys remain, whatever the reason
			return text.Say("error.changed")
		}
	}
	return text.Say("error.rename.both")
}
