package ingest

import "kvorum/admin/wire"

// The comparison misses a key that its new server loses after the key's turn. So before the proxies switch, the counters of that server
// must show that it has neither evicted nor flushed keys since the copy began. A cache evicts all the time, so the operator can accept that.

// losses are the counters of a server that gets keys.
type losses struct {
	evictions, flushes int64
	replica            bool // its master may have replaced all keys
}

func (r *reader) losses() (l losses, err error) {
	stats, err := r.info("default")
	if err != nil {
		return l, err
	}
	l.evictions, l.replica = stats.Memory.EvictedKeys, stats.IsReplica()
	commands, err := r.info("commandstats")
	l.flushes = commands.Calls["flushall"] + commands.Calls["flushdb"] + commands.Calls["cluster|flushslot"]
	return l, err
}

// noteLosses remembers the counters before the copy.
func (m *mover) noteLosses() (err error) {
	m.lost = map[*sink]losses{}
	for _, k := range m.job.parts[0].sinks {
		if m.lost[k], err = k.to.losses(); err != nil {
			return err
		}
	}
	return nil
}

// checkLosses returns an error if a server has lost keys since noteLosses.
func (m *mover) checkLosses() error {
	return eachOf(m.job.parts[0].sinks, func(k *sink) error {
		now, err := k.to.losses()
		before := m.lost[k]
		evicted := now.evictions - before.evictions
		switch {
		case err != nil:
			return err
		case now.replica:
			return wire.Failf("%s has become a replica during the migration.", k.to.Address)
		case now.flushes > before.flushes:
			return wire.Failf("%s was flushed during the migration.", k.to.Address)
		case evicted > 0 && !m.MayEvict:
			return wire.Failf("%s has evicted %d keys during the migration. Raise its maxmemory, or accept evictions with --yes.", k.to.Address, evicted)
		case evicted > 0:
			m.job.Out.Warn("*** %s has evicted %d keys during the migration, perhaps some of the pool's.\n", k.to.Address, evicted)
		}
		return nil
	})
}

// watchEvictions returns a function that names the masters that have evicted keys since this call. One that refuses INFO is not named.
func (p *part) watchEvictions() (warn func()) {
	before := map[*sink]int64{}
	for _, k := range p.sinks {
		if l, err := k.to.losses(); err == nil {
			before[k] = l.evictions
		}
	}
	return func() {
		for _, k := range p.sinks {
			was, known := before[k]
			if now, err := k.to.losses(); known && err == nil && now.evictions > was {
				p.Out.Warn("*** %s has evicted %d keys during the import, so imported keys may be missing. Raise its maxmemory, "+
					"and import again with --replace.\n", k.to.Address, now.evictions-was)
			}
		}
	}
}
