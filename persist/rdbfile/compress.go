package rdbfile

import (
	"kvorum/data/keyspace"
	"kvorum/data/mem"
	"kvorum/engine/upkeep"
)

// loadCompressor compresses the records that one worker of a loader makes, if the data would not fit otherwise. The field
// used-mem of a file is the plain size of its data, so that is usually known before the first key. If it is not, compression
// begins when memory gets short, and the sweep takes care of the keys before.
type loadCompressor struct {
	keyspace.Compressor
	on bool // the records of the present batch are compressed
}

// expectMemory decides from the memory that the writer of the file has used whether all values are compressed.
func (l *loader) expectMemory(bytes int64) {
	if limit := &l.d.eng.Settings().Memory; limit.Compression != upkeep.CompressionOff {
		l.crowded.Store(!l.d.eng.Roomy(limit, bytes))
	}
}

// beginBatch is called with a pass, before a batch of so many bytes.
func (c *loadCompressor) beginBatch(l *loader, bytes int) {
	eng := l.d.eng
	limit := &eng.Settings().Memory
	c.Stress = limit.Compression == upkeep.CompressionStress
	c.on = c.Stress
	if limit.Compression != upkeep.CompressionOn {
		return
	}
	if !l.crowded.Load() && !eng.Roomy(limit, 0) {
		l.crowded.Store(true)
	}
	c.on = l.crowded.Load()
	if !c.on {
		return
	}
	if store := l.d.ks.Dictionaries(); store.SampleReady() || store.Untrained() {
		store.Train() // also waits for the first dictionary if another worker is training it
	}
	eng.Fit(limit, &c.Compressor, int64(bytes))
}

// record returns the record to store in the place of rec. c is nil for large values.
func (c *loadCompressor) record(ks *keyspace.Keyspace, k keyspace.Key, rec mem.Handle) mem.Handle {
	if c == nil || !c.on {
		return rec
	}
	return c.Record(ks, k, rec)
}

// plainMemory returns the bytes that the data take, or would take without compression.
func (d *Dumps) plainMemory() int64 {
	_, saved := d.ks.Compressed()
	return mem.ReadStats().Total + saved
}
