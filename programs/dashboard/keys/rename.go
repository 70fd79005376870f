package keys

import (
	"cmp"
	"context"
	"errors"
	"math"
	"strconv"

	"kvorum/base/slot"
	"kvorum/programs/dashboard/reach"
	"kvorum/programs/dashboard/survey"
	"kvorum/programs/dashboard/text"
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
// No write is lost at any step. If a connection breaks, both keys may remain.

// copiedBytesMax bounds a key that is renamed by copying: DUMP and RESTORE block a server, and the value passes through the dashboard.
const copiedBytesMax = 16 << 20

// rename gives the key of an edit its new name, and returns its new place.
func (s Store) rename(ctx context.Context, e *edit) (Place, error) {
	to := Place{Key: text.Escape(e.name), Group: e.Group}
	if !s.apart(ctx, e) {
		return to, e.wantOne("error.exists", "RENAMENX", e.name)
	}
	to.Group = "" // the cluster or the proxy knows where the new name belongs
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
	if reach.Refused(err, "BUSYKEY") {
		return to, text.Say("error.exists")
	}
	return to, err
}

// apart reports whether the new name of a key belongs to another slot, or to another backend of a proxy.
func (s Store) apart(ctx context.Context, e *edit) bool {
	if s.Picture.Cluster {
		return slot.Of([]byte(e.key)) != slot.Of([]byte(e.name))
	}
	proxy, err := s.place(e.name, "")
	if err != nil || s.Picture.Node(proxy).Role != survey.Proxy {
		return false
	}
	backendOf := func(key string) string {
		v, err := reach.Once(ctx, proxy, s.Login, "PROXY", "WHERE", key)
		if err != nil {
			return ""
		}
		return string(v.Str)
	}
	from, to := backendOf(e.key), backendOf(e.name)
	inPool := e.Address == proxy || e.Address == from // a key that the proxy would not find is not the proxy's to place
	return inPool && from != "" && to != "" && from != to
}

// dump watches the key, and returns its serialized value and its TTL for RESTORE.
func (c keyConn) dump() (payload string, ttlMs int64, err error) {
	if _, err := c.about("WATCH"); err != nil {
		return "", 0, err
	}
	tooLarge := text.Say("error.rename.large", copiedBytesMax>>20)
	if v, _ := c.send("MEMORY", "USAGE", c.key); v.Int > copiedBytesMax { // without an answer, the budget below is the only limit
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
