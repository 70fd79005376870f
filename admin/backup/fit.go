package backup

// Whether the target has the databases and the memory for the keys is found out before the first write: a live target would evict its own keys.

import (
	"fmt"
	"strconv"

	checks "kvorum/admin/plan"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/data/rdb"
	"kvorum/resp"
)

const (
	existsBatch = 1000 // keys of one pipeline
	// stringOverhead is at least what a string takes beyond its bytes. A selection of strings does not share the overhead of other types.
	stringOverhead = 64
)

// dataSize is the size of all replayed shards.
type dataSize struct {
	fileBytes     float64
	plain, stored float64 // bytes of memory without value compression, and as the temporary servers had them
	compressed    bool    // the source had value compression on
}

// demand is what a restore needs of its target.
type demand struct {
	highestDB int
	bytes     []float64 // of memory without value compression, by master
}

// checkFit refuses a target that cannot take the selected keys. It reads the keys only if some master could not take all data.
func (t *target) checkFit(shards []*replayed) error {
	var size dataSize
	var all demand
	for _, s := range shards {
		size.fileBytes += float64(sizeOf(s.path))
		size.plain += float64(max(s.memory.Plain()-s.memory.Startup, 1))
		size.stored += float64(max(s.memory.Used-s.memory.Startup, 1))
		size.compressed = size.compressed || s.memory.Max > 0
		for db := range s.keys {
			all.highestDB = max(all.highestDB, db)
		}
	}
	for range t.masters {
		all.bytes = append(all.bytes, size.plain)
	}
	if warnings, err := t.meets(all, size); warnings == nil && err == nil {
		return nil
	}

	selected, err := t.measure(shards, size)
	if err != nil {
		return err
	}
	warnings, err := t.meets(selected, size)
	for _, w := range warnings {
		t.Say("Warning: %s", w)
	}
	return err
}

// meets checks the masters against a demand.
func (t *target) meets(d demand, size dataSize) (warnings checks.Findings, err error) {
	for i, m := range t.watched {
		memory, bytes := m.Before.Memory, d.bytes[i]
		if memory.Compresses && bytes > 0 {
			bytes *= size.stored / size.plain
		}
		found := checks.Fit(m.Address, memory, checks.Inflow{Likely: int64(bytes)})
		mayShrink := memory.Compresses && !size.compressed
		if found != nil && !mayShrink && !t.IgnoreMemory {
			return nil, fmt.Errorf("%s Make room, select fewer keys, or add --ignore-memory", found[0])
		}
		warnings = append(warnings, found...)
	}
	return warnings, t.each(func(_ int, c *client.Conn) error { return selectDB(c, 0, d.highestDB) })
}

// selectDB changes the database of a connection.
func selectDB(c *client.Conn, from, to int) error {
	if from == to {
		return nil
	}
	if _, err := c.Call("SELECT", strconv.Itoa(to)); err != nil {
		return fmt.Errorf("the backup has keys in database %d (--databases selects others): %w", to, err)
	}
	return nil
}

// measure returns the demand of the selected keys. Those that the target has need no more memory, whether they are replaced or not.
func (t *target) measure(shards []*replayed, size dataSize) (d demand, err error) {
	m := &meter{target: t, perFileByte: size.plain / size.fileBytes}
	for _, address := range t.masters {
		c, err := t.dial(address)
		if err != nil {
			return d, fmt.Errorf("master %s of the target: %w", address, err)
		}
		defer c.Close()
		m.tallies = append(m.tallies, &tally{conn: c})
	}

	quiet := *t.Restore
	quiet.Say = func(string, ...any) {}
	err = newCopier(t.ctx, &quiet, m).copyAll("Measuring", shards)
	d.highestDB = m.highestDB
	for _, one := range m.tallies {
		if err == nil {
			err = one.flush()
		}
		d.bytes = append(d.bytes, one.bytes)
	}
	return d, err
}

// meter is a receiver that only estimates the memory of the keys, from their bytes in the files.
type meter struct {
	target      *target
	perFileByte float64
	tallies     []*tally // by master
	highestDB   int
}

func (m *meter) library([]byte) error { return nil }

func (m *meter) key(it *rdb.Item, value []byte) error {
	const framing = 2 // the type, and the length of the key
	fileBytes := float64(framing + len(it.Key) + len(value))
	bytes := fileBytes * m.perFileByte
	if m.target.Partial() && rdb.TypeName(it.Type) == "string" {
		bytes = min(bytes, fileBytes+stringOverhead)
	}
	m.highestDB = max(m.highestDB, it.DB)

	master := m.target.masterOf(slot.Of(it.Key))
	if m.target.watched[master].Before.Databases[it.DB] == 0 {
		m.tallies[master].bytes += bytes
		return nil
	}
	return m.tallies[master].addIfMissing(it, bytes)
}

// tally adds up the memory of the keys that one master lacks.
type tally struct {
	bytes float64

	conn     *client.Conn
	db       int
	requests []byte    // EXISTS commands
	pending  []float64 // the bytes of their keys
}

func (t *tally) addIfMissing(it *rdb.Item, bytes float64) error {
	if it.DB != t.db || len(t.pending) == existsBatch {
		if err := t.flush(); err != nil {
			return err
		}
		if err := selectDB(t.conn, t.db, it.DB); err != nil {
			return err
		}
		t.db = it.DB
	}
	t.requests, t.pending = resp.AppendCommandStrings(t.requests, "EXISTS", string(it.Key)), append(t.pending, bytes)
	return nil
}

func (t *tally) flush() error {
	if len(t.pending) == 0 {
		return nil
	}
	if err := t.conn.Send(t.requests); err != nil {
		return err
	}
	for _, bytes := range t.pending {
		v, err := t.conn.Read()
		if err != nil {
			return err
		}
		if v.Int == 0 { // also if the command is refused
			t.bytes += bytes
		}
	}
	t.requests, t.pending = t.requests[:0], t.pending[:0]
	return nil
}
