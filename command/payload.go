package command

import (
	"kvorum/data/keyspace"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/rdb"
	"kvorum/resp"
)

// DumpForm says how DUMP writes values and what RESTORE checks.
type DumpForm struct {
	Version      int  // version of the RDB format
	Compress     bool // rdbcompression
	OlderStreams bool // see rdb.Form
	TrustSum     bool // RESTORE does not check checksums
}

// FedVersion returns the version of the payloads that replicas and the AOF get. Redis does not read rdb-version 80.
func (f DumpForm) FedVersion() int { return min(f.Version, rdb.VersionMax) }

// DefaultDump is the form of a server without a configuration.
func DefaultDump() DumpForm { return DumpForm{Version: rdb.VersionDefault, Compress: true} }

// Payloads makes and reads the payloads of DUMP and RESTORE, and keeps the working memory for them.
// A context gets it with the first of these commands.
type Payloads struct {
	c        *Ctx
	finisher rdb.Finisher
	builder  rdb.Builder
	frames   []byte
	out      []byte
}

// payloadKept is the size in bytes up to which buffers are kept between commands.
const payloadKept = 1 << 20

// Payloads returns what makes and reads payloads. It is good until the handler returns.
func (c *Ctx) Payloads() *Payloads {
	if c.payload == nil {
		c.payload = &Payloads{c: c}
	}
	return c.payload
}

func (p *Payloads) form(version int) rdb.Form {
	return rdb.Form{Version: version, NowMs: p.c.Now, OlderStreams: p.c.DumpForm.OlderStreams}
}

// Reply replies the value of an entry as DUMP does; off the loop it does so in parts.
func (p *Payloads) Reply(e keyspace.Entry) {
	c := p.c
	e = c.Plain(e)
	form := p.form(c.DumpForm.Version)
	how := rdb.Options{Compress: c.DumpForm.Compress}
	if c.long.yield != nil {
		p.writeParts(c.W, e, form, how)
		return
	}
	if cap(p.frames)+cap(p.out) > payloadKept {
		p.frames, p.out = nil, nil
	}
	p.out, p.frames = p.finisher.AppendDump(p.out[:0], p.frames, e.Rec, &form, how)
	c.W.Bulk(p.out)
}

// Dump returns the value of an entry as an uncompressed payload for replicas and the AOF, in memory of its own.
func (p *Payloads) Dump(e keyspace.Entry) (payload []byte) {
	form := p.form(p.c.DumpForm.FedVersion())
	payload, p.frames = p.finisher.AppendDump(nil, p.frames, p.c.Plain(e).Rec, &form, rdb.Options{})
	return payload
}

// DumpSketch is Dump in steps, for a probabilistic value that no key has yet.
func (p *Payloads) DumpSketch(rec mem.Handle) []byte {
	s := object.SketchOf(rec)
	const besideArray = 128                                          // more than the numbers around an array take
	payload := make([]byte, 0, s.Bytes()+besideArray*(s.Arrays()+1)) // growing would copy all of it between two steps
	add := func(part []byte) { payload = append(payload, part...) }
	p.finisher.DumpParts(rec, p.form(p.c.DumpForm.FedVersion()), rdb.Options{}, add, p.c.Pause())
	return payload
}

// Portable returns what replicas and the AOF get in place of the payload from which Build has just made rec, nil if they can load the
// payload itself. The result has no TTLs of hash fields. It takes steps.
func (p *Payloads) Portable(payload []byte, rec mem.Handle) []byte {
	form := p.c.DumpForm
	return p.finisher.Portable(payload, p.builder.Ambiguous(), rec, p.form(form.FedVersion()), rdb.Options{Compress: form.Compress}, p.c.Pause())
}

const (
	payloadPiece  = 128 << 10 // size of the pieces that Write cuts
	payloadAtOnce = 16 << 10  // size in memory of the largest value that Write writes in one step
)

// Write writes the bytes of Reply to w, a writer that only this command uses, in a version of the RDB format. It
// writes large values in steps, and cuts the bytes into pieces.
func (p *Payloads) Write(w *resp.Writer, e keyspace.Entry, version int) {
	defer p.c.EndLookups(p.c.Lookups()) // MIGRATE writes any number of keys
	e = p.c.Plain(e)
	form, how := p.form(version), rdb.Options{Compress: p.c.DumpForm.Compress}
	if size, known := object.Footprint(e.Rec); known && size <= payloadAtOnce {
		p.out, p.frames = p.finisher.AppendDump(p.out[:0], p.frames, e.Rec, &form, how)
		w.Bulk(p.out)
		return
	}
	p.writeParts(w, e, form, how)
}

func (p *Payloads) writeParts(w *resp.Writer, e keyspace.Entry, form rdb.Form, how rdb.Options) {
	head, size, wanted := w.DeferLen(), 0, true
	add := func(part []byte) {
		if wanted {
			w.Raw(part)
			w.Cut(payloadPiece)
			size += len(part)
		}
	}
	p.finisher.DumpParts(e.Rec, form, how, add, func() { wanted = wanted && p.c.Step() })
	w.RawString("\r\n")
	w.SetDeferredBulk(head, size)
}

// SavedLength returns how many bytes the value of an entry takes in an RDB file of Redis 7.2, or of
// 7.4 if fields of it have, or had, a TTL.
//
// COMPAT: serialized-length: lists have smaller nodes than in Redis, and strings may compress
// differently.
func (p *Payloads) SavedLength(e keyspace.Entry) int {
	form := rdb.Form{Version: rdb.VersionTimed, NowMs: p.c.Now}
	return p.finisher.ValueLength(p.c.Plain(e).Rec, &form, rdb.Options{Compress: p.c.DumpForm.Compress})
}

// Build makes the record of key k from a payload whose frame was checked. The record is in
// the key's arena, but in no table. expiry tells that it will get an expiry time.
func (p *Payloads) Build(k keyspace.Key, payload []byte, access uint32, expiry bool) (mem.Handle, error) {
	c := p.c
	p.builder.Limits = c.Packing.Load()
	p.builder.NowMs = c.Now
	p.builder.Pause = c.long.pause
	return p.builder.BuildPayload(c.DB.ArenaOf(k), k.Bytes, payload, access, expiry)
}

// Load returns the limits in the form that package rdb needs.
func (p *Packing) Load() rdb.Limits {
	return rdb.Limits{Hash: p.Hash, List: p.List, Set: p.Set, ZSet: p.ZSet}
}
