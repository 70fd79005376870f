package ingest

import (
	"fmt"
	"io"
	"slices"
	"time"

	"kvorum/admin/hidden"
	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/data/rdb"
)

// load copies the keys of an RDB file. If file is not nil it has the same bytes as data, and gives the values that are
// too large for one piece of memory; otherwise the keys of these values are noted in large. takes chooses among the keys; nil: all.
func (p *part) load(data io.Reader, file io.ReaderAt, takes func(*rdb.Item) bool) error {
	p.showKeys(p.shown)
	in := rdb.NewScanner(data, true)
	var slots hidden.Slots
	for {
		it, err := in.Next()
		if err != nil {
			return wire.Failf("The snapshot cannot be read: %w", err)
		}
		switch it.Kind {
		case rdb.KindEnd:
			slices.Sort(p.sent.snapshot)
			err := p.flush()
			p.showKeys(nil)
			return err
		case rdb.KindAux:
			if file != nil { // of a running node the slots that it serves are copied, whatever it hides at this moment
				slots.Note(it)
			}
		case rdb.KindModule:
			if it.SearchIndexes {
				if err := p.checkSearchIndexes(); err != nil {
					return err
				}
			}
		case rdb.KindFunction:
			if file != nil { // a running server tells its functions at the end
				p.libraries = append(p.libraries, string(it.Text))
			}
		case rdb.KindKey:
			if slots.Hides(it.Key) || takes != nil && !takes(it) {
				if err := in.PassLarge(it); err != nil {
					return wire.Failf("The snapshot cannot be read: %w", err)
				}
				continue
			}
			if err := p.loadKey(in, it, file); err != nil {
				return err
			}
			p.shown.done.Add(1)
		}
	}
}

// showKeys makes the sinks show the result of each key on a display; nil turns this off. The sinks read the display without a lock,
// so call showKeys only before the first request or right after flush.
func (p *part) showKeys(at *progress) {
	for _, k := range p.sinks {
		k.shown = at
	}
}

func (p *part) loadKey(in *rdb.Scanner, it *rdb.Item, file io.ReaderAt) error {
	value, from := it.Value, in.Offset()
	if it.Large() {
		if err := in.PassLarge(it); err != nil {
			return wire.Failf("The snapshot cannot be read: %w", err)
		}
	}
	if !p.loads(it) {
		return nil
	}
	n := name{p.Layout.into(it.DB), string(it.Key)}
	record := p.isRecordOfFile(it.Key)
	if record {
		if kept, err := p.keepsRecord(n.key); kept || err != nil {
			return err
		}
	}
	if err := it.Lacks(); err != nil && p.ownerOf(it.Key).peer.Product == nodeinfo.Kvorum { // another server may have the type
		p.left++
		if p.leftFor == nil {
			p.leftFor = fmt.Errorf("%q: %w", n, err)
		}
		if p.src != nil {
			return wire.Failf("The server has a key that the cluster cannot have: %w", p.leftFor)
		}
		return nil
	}
	if it.Large() {
		if file == nil {
			p.large = append(p.large, n)
			return nil
		}
		value = make([]byte, in.Offset()-from)
		if _, err := file.ReadAt(value, from); err != nil {
			return err
		}
	}
	p.copied.Add(1)
	p.value = rdb.AppendPayload(p.value[:0], it, value)
	if cap(p.value) > keepBytes {
		defer func() { p.value = nil }()
	}
	if p.src != nil && !p.Replace {
		p.sent.snapshot = append(p.sent.snapshot, n.hash())
	}
	return p.restore(n, p.value, it.Expiry, record || p.Replace || p.journal.hasBrought(n))
}

// absent reports whether a key of a snapshot has expired, or was a copy of a key that another server had.
func absent(it *rdb.Item) bool {
	return it.Moving || it.Expiry >= 0 && it.Expiry <= time.Now().UnixMilli()
}

// isRecordOfFile reports whether a key is a migration record that comes from an RDB file or an AOF, not from a live server.
func (p *part) isRecordOfFile(key []byte) bool {
	return (p.src == nil || p.src.server.private) && isRecord(string(key))
}

// checkStray ends the import if a key of a snapshot that is not copied has become a stray since the search for them.
func (p *part) checkStray(it *rdb.Item) {
	if src := p.src; src != nil && src.server.refusesStray(it.Key) && src.copies(it.DB) && !src.server.outdated[name{it.DB, string(it.Key)}.hash()] {
		src.fail(src.server.errNewStray(it.DB, it.Key))
	}
}

// loads reports whether a key of a snapshot is copied.
func (p *part) loads(it *rdb.Item) bool {
	wanted := p.wants(it.Key) || p.Pattern == "" && p.isRecordOfFile(it.Key) && (p.src == nil || !p.src.server.hidden.Hides(it.Key))
	if absent(it) {
		return false
	}
	if !wanted {
		p.checkStray(it)
		return false
	}
	if p.src != nil {
		return p.src.copies(it.DB) // needs no lock: nobody else uses the list before the stream is followed
	}
	return len(p.Databases) == 0 || slices.Contains(p.Databases, it.DB)
}
