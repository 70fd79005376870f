package ingest

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"kvorum/admin/wire"
	"kvorum/client"
)

// Managed services refuse PSYNC. Such a source is copied as any client can do it:
//
//	SCAN, DUMP   every key is restored on its master
//	compare      all values and expiry times; keys that differ are copied again, until few do
//	EXISTS       keys that the import has brought, and that the source has no longer, are deleted
//
// Nobody tells which keys clients write meanwhile. So the source can only be copied, and what was written or deleted after
// a key was compared is missing. The journal stays: with --resume the same command brings what has changed since.

// later are the beginnings of replies to PSYNC by servers that will send their data, though not now.
var later = []string{"LOADING", "NOMASTERLINK", "MASTERDOWN", "BUSY"}

// refusal returns the reply of a server that never sends its data as to a replica, "" for other errors.
func refusal(err error) string {
	var reply *client.ReplyError
	if !errors.As(err, &reply) || client.IsReply(err, later...) {
		return ""
	}
	return reply.Text
}

// scans reports whether the source is copied by SCAN and DUMP.
func (src *source) scans() bool { return !src.compared.IsZero() }

// copyByScan copies a source that has refused PSYNC with a reply.
func (p *part) copyByScan(reply string) error {
	address := p.src.conn.Address
	if p.inPool {
		return wire.Failf("%s refuses PSYNC: %s\nWithout it nobody knows which keys clients write during the migration.", address, reply)
	}
	if p.Move {
		return wire.Failf("%s refuses PSYNC: %s\n"+
			"Without it nobody knows when the cluster has all keys, so they cannot be moved, only copied: add --copy.", address, reply)
	}
	p.src.compared = time.Now()
	p.journal.remember()
	p.shown.note(fmt.Sprintf("*** %s refuses PSYNC (%s), so its keys are read with SCAN and DUMP.\n", address, reply))
	names, err := p.src.server.dial() // a connection of its own: the other one changes its database
	if err != nil {
		return err
	}
	defer names.Close()
	if indexes, err := names.Do("FT._LIST"); err == nil && len(indexes.Elems) > 0 { // a server without search replies an error
		if err := p.checkSearchIndexes(); err != nil {
			return err
		}
	}
	p.showKeys(p.shown)
	for _, db := range p.src.databases() {
		if err := names.use(db); err != nil {
			return err
		}
		if err := names.scan(func(keys []string) error {
			p.copied.Add(int64(len(keys)))
			p.shown.done.Add(int64(len(keys)))
			return p.againIn(p.Layout.into(db), keys)
		}); err != nil {
			return err
		}
	}
	p.showKeys(nil)
	return nil
}

// differing makes keys count as written if nobody tells which ones are: they are copied again.
func (src *source) differing(keys []name) {
	if !src.scans() {
		return
	}
	src.mu.Lock()
	defer src.mu.Unlock()
	for _, k := range keys {
		src.written[k] = true
	}
}

// scanned returns the parts that were copied by SCAN and DUMP.
func (j *Job) scanned() []*part {
	return slices.DeleteFunc(slices.Clone(j.parts), func(p *part) bool { return p.src == nil || !p.src.scans() })
}

// deleteGone deletes the keys that the import has brought, and that a scanned source has deleted since.
func (j *Job) deleteGone() error {
	list := j.scanned()
	if len(list) == 0 {
		return nil
	}
	j.journal.recall()
	return j.each(func(p *part) error {
		if !slices.Contains(list, p) {
			return nil
		}
		return p.forget()
	})
}

// reportMissing says which writes may be missing in the cluster.
func (j *Job) reportMissing() {
	for _, p := range j.scanned() {
		if n := len(p.suspects); n > 0 {
			j.Out.Warn("*** %d keys of %s have changed each time they were copied, such as %q.\n", n, p.src.conn.Address, p.suspects[0])
		}
		j.Out.Warn("*** %s does not tell what clients write. What they have written or deleted there since %s may be missing. "+
			"To bring it, let nobody write there, and call the same command with --resume.\n", p.src.conn.Address, p.src.compared.Format(time.TimeOnly))
	}
}
