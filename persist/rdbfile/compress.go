package rdbfile

import (
	"strconv"

	"kvorum/base/num"
	"kvorum/command"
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
		l.crowded.Store(!l.d.eng.HasHeadroom(limit, bytes))
		l.d.ks.Dictionaries().ExpectOtherData()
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
	if !l.crowded.Load() && !eng.HasHeadroom(limit, 0) {
		l.crowded.Store(true)
	}
	c.on = l.crowded.Load()
	if !c.on {
		return
	}
	store := l.d.ks.Dictionaries()
	store.Train() // also waits for a dictionary that another worker is training
	store.Grow()
	eng.Fit(limit, &c.Compressor, int64(bytes))
}

// FitLoaded follows a load. If the data exceed the limit with value-compression, it compresses them again for as long as that
// gains something, so that no key is evicted for the way in which they were loaded. It warns if they still do not fit.
// exclusive is that of LoadOptions. Error: ErrStopped.
func (d *Dumps) FitLoaded(exclusive bool) error {
	if d.eng.Settings().Memory.Compression != upkeep.CompressionOn {
		return nil
	}
	if used, limit, above := d.excess(); above {
		d.log.Noticef("The dataset needs %s, and maxmemory is %s: compressing it again", used, limit)
		defer d.log.Noticef("Finished compressing the dataset")
	}
	var pass command.Pass = command.NoPass{}
	if !exclusive {
		pass = d.eng.LoaderPass()
	}
	defer pass.Close()
	var refit upkeep.Refit
	for more := true; more; {
		if d.stopped() {
			return ErrStopped
		}
		pass.Enter()
		more = refit.Step(d.eng.Shared, &d.eng.Settings().Memory)
		pass.Leave()
		refit.Train(d.eng.Shared)
	}
	if used, limit, above := d.excess(); above {
		d.log.Warningf("WARNING: The dataset needs %s with value-compression, but maxmemory is %s. A master evicts keys or "+
			"refuses writes for the excess, depending on maxmemory-policy.", used, limit)
	}
	return nil
}

// excess reports whether the data exceed maxmemory, and returns both for the log.
func (d *Dumps) excess() (used, limit string, above bool) {
	maxMemory, now := d.eng.Settings().Memory.Max, d.eng.UsedMemory()-d.eng.NotCounted()
	return num.HumanBytes(now), num.HumanBytes(maxMemory), maxMemory > 0 && now > maxMemory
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

// appendCompressedMemory adds the aux field by which a restore learns that the data were compressed, and into how many bytes.
func (d *Dumps) appendCompressedMemory(aux [][2]string) [][2]string {
	if d.eng.Settings().Memory.Compression != upkeep.CompressionOn {
		return aux
	}
	return append(aux, [2]string{"kvorum-compressed-mem", strconv.FormatInt(d.eng.UsedMemory(), 10)})
}
