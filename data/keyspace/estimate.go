package keyspace

import (
	"bytes"

	"kvorum/data/compress"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Limits of the sample of an Estimate.
const (
	estimateKeys  = 8192
	estimateBytes = 4 << 20
)

// Estimate finds out from a sample what compression would save. The zero value is empty.
type Estimate struct {
	values   []estimated
	examined map[*DB]int   // keys that were looked at, compressible or not
	total    map[*DB]int64 // all keys
	keys     int
	bytes    int
}

// estimated is a copy of a value, with the sizes of its record.
type estimated struct {
	db        *DB
	hash      uint64
	value     []byte
	footprint int
	overhead  int // bytes of a compressed record besides the data, about
}

// Collect adds some keys of a shard, and reports whether the sample needs more. The caller is in a batch or holds a pass, and
// holds no lock.
func (est *Estimate) Collect(ks *Keyspace, shard int) (more bool) {
	const keysPerTable = 32 // so that the sample is spread over many slots
	if est.examined == nil {
		est.examined, est.total = map[*DB]int{}, map[*DB]int64{}
	}
	var c Compressor
	for _, db := range ks.dbs {
		if db.GroupLen(shard&groupMask, false) == 0 {
			continue
		}
		est.total[db] = db.Len()
		ks.Lock(shard)
		var draw Draw
		db.peek(shard, keysPerTable, &draw, func(h mem.Handle) {
			est.examined[db]++
			est.keys++
			if value := c.worthTrying(h); value != nil {
				footprint, _ := object.Footprint(h)
				est.values = append(est.values, estimated{db, ks.HashOf(h), bytes.Clone(value), footprint, object.CompressedFootprint(h, 0)})
				est.bytes += len(value)
			}
		})
		ks.Unlock(shard)
	}
	return est.keys < estimateKeys && est.bytes < estimateBytes
}

// peek calls fn for the records of the first buckets of a shard, until it has seen at least want records. Unlike Collect, it
// leaves the marks of eviction alone.
func (db *DB) peek(shard, want int, d *Draw, fn func(mem.Handle)) {
	for i := shard; i < len(db.tables); i += ShardCount {
		for b := 0; b < db.tables[i].Buckets() && want > 0; b++ {
			d.fetch(&db.tables[i], b)
			for _, h := range d.Records() {
				fn(h)
				want--
			}
		}
	}
}

// Saving returns by how many bytes the data would shrink if all values were idle. It trains a dictionary on one half of the
// sample and tries it on the other, which takes about a tenth of a second. It needs no lock.
func (est *Estimate) Saving() int64 {
	var sample compress.Sample
	for i := 0; i < len(est.values); i += 2 {
		sample.Add(est.values[i].hash, est.values[i].value)
	}
	d := sample.Train()
	var b compress.Buffer
	sum := 0.0
	for i := 1; i < len(est.values); i += 2 {
		v := &est.values[i]
		saved := v.footprint - mem.RoundSize(v.overhead+len(d.Compress(&b, v.value)))
		if saved >= v.footprint/savingShare {
			sum += 2 * float64(saved) * float64(est.total[v.db]) / float64(est.examined[v.db])
		}
	}
	return int64(sum)
}
