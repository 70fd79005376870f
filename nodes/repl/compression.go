package repl

import (
	"context"
	"time"

	"kvorum/base/logx"
	"kvorum/base/nodeinfo"
	"kvorum/engine/upkeep"
)

// Replicas that do not compress. Snapshots and the stream have plain values, so such a replica needs as much memory as this
// server would without value-compression, and may not have it.

// refitAliveEvery is how often a link that waits for a refit shows that it lives.
const refitAliveEvery = 100 * time.Millisecond

// Fit implements driver.Node. The refit outlasts the link: a replica that is promoted meanwhile would evict keys that fit.
func (f *follower) Fit(ctx context.Context, alive func()) {
	for done := f.node.files.Dumps().Refitting(); done != nil && f.adopted.Load(); alive() {
		select {
		case <-done:
			return
		case <-ctx.Done():
			return
		case <-time.After(refitAliveEvery):
		}
	}
}

// askCompressionLocked asks each new replica once whether it compresses values, if this server does. r.mu is held.
func (r *Node) askCompressionLocked() {
	if r.eng.Settings().Memory.Compression != upkeep.CompressionOn {
		return
	}
	for _, rc := range r.peers {
		if rc.askedCompression || rc.port == 0 || rc.observer || rc.snapshotOnly {
			continue
		}
		rc.askedCompression = true
		go r.guard(func() { r.askCompression(rc) })
	}
}

func (r *Node) askCompression(rc *replicaConn) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*askTimeout)
	defer cancel()
	s, err := r.askStatus(ctx, rc.host, rc.port, "default")
	_, saved := r.ks.Compressed()
	plainMB := (r.eng.UsedMemory() + saved) >> 20
	switch {
	case err != nil:
		r.log.Noticef("value-compression is on, and replica %s does not report whether it compresses values: %s", rc.name, logx.Reason(err))
	case s.Product != nodeinfo.Kvorum:
		r.log.Warningf("Replica %s cannot compress values: it needs memory for the uncompressed dataset, now %d MB "+
			"(used_memory_uncompressed in INFO).", rc.name, plainMB)
	case !s.Memory.Compresses:
		r.log.Warningf("Replica %s has value-compression off: it needs memory for the uncompressed dataset, now %d MB "+
			"(used_memory_uncompressed in INFO).", rc.name, plainMB)
	}
}
