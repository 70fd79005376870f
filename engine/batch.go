package engine

import (
	"bytes"

	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/resp"
)

const (
	// batchMax is the number of requests whose memory accesses overlap; more
	// measured slower (docs/design/table-locks-feed.md).
	batchMax = 16
	// hintMax is the number of keys that are prefetched together.
	hintMax = 64
	// requestHintsMax bounds the prefetched keys of one request: more would leave the cache before they are used.
	requestHintsMax = 8 * hintMax
	// keysKept bounds the scratch that a request of very many keys leaves.
	keysKept = 4096
)

// batch is the requests of one client that are parsed together, before the first of them is executed.
type batch struct {
	table  *command.Table
	finder *keyFinder

	requests [batchMax]resp.Request
	prepared [batchMax]prepared
	named    *command.Spec // the row of the name that was prepared last
	count    int           // number of requests, in Serve
	running  int           // index of the request that runs
	scripts  bool          // a request of the batch runs a script
	keys     []keyspace.Key
	fetched  int // keys before this index have been prefetched, or left out
	hints    [hintMax]keyspaceHint
}

// prepared is a request whose row and keys are known.
type prepared struct {
	spec *command.Spec // nil: there is no such command
	from int32         // keys[from:to]
	to   int32
}

// parse reads up to batchMax requests, finds their rows and hashes their keys.
func (b *batch) parse(parser *resp.Parser, in []byte, limits *resp.Limits) (n, used, need int, err *resp.ProtocolError) {
	b.empty()
	for n < batchMax && used < len(in) {
		req := &b.requests[n]
		c, ok, more, perr := parser.Next(in[used:], req, limits)
		used += c
		if perr != nil {
			return n, used, 0, perr
		}
		if !ok {
			if more > 0 && used < len(in) {
				need = more - c
			}
			break
		}
		b.prepare(n, req.Args)
		n++
		if limits.Unauth {
			break // the next request may have other limits
		}
	}
	return n, used, need, nil
}

// empty forgets all requests.
func (b *batch) empty() {
	if cap(b.keys) > keysKept {
		b.keys = nil
	}
	b.keys, b.scripts = b.keys[:0], false
}

// prepare finds the row of request n and hashes the keys that it names.
func (b *batch) prepare(n int, args [][]byte) {
	p := &b.prepared[n]
	p.from = int32(len(b.keys))
	p.to = p.from
	if n == 0 || string(args[0]) != string(b.requests[n-1].Args[0]) {
		b.named = b.table.Lookup(args[0])
	}
	p.spec = b.named
	if p.spec == nil {
		return
	}
	if len(p.spec.Subs) > 0 && len(args) > 1 {
		p.spec = p.spec.Sub(args[1])
		if p.spec == nil {
			return
		}
	}
	if !p.spec.ArityOK(len(args)) {
		return
	}
	b.scripts = b.scripts || p.spec.RunsScripts
	b.keys = b.finder.append(b.keys, p.spec, args)
	p.to = int32(len(b.keys))
}

// request returns request i, its row and its keys.
func (b *batch) request(i int) (req *resp.Request, spec *command.Spec, keys []keyspace.Key) {
	p := &b.prepared[i]
	return &b.requests[i], p.spec, b.keys[p.from:p.to]
}

// size returns how many bytes the first n requests have.
func (b *batch) size(n int) (size int) {
	for i := range n {
		size += b.requests[i].Size
	}
	return size
}

// runningSize returns how many bytes the running request has.
func (b *batch) runningSize() int { return b.requests[b.running].Size }

// keepRunning copies the arguments of the running request, as their memory will be used for something else.
func (b *batch) keepRunning() {
	args, p := b.requests[b.running].Args, &b.prepared[b.running]
	for i, arg := range args {
		args[i] = bytes.Clone(arg)
	}
	b.finder.append(b.keys[:p.from], p.spec, args)
}

// keyFinder finds the keys that requests name.
type keyFinder struct {
	ks   *keyspace.Keyspace
	refs []command.KeyRef // scratch of append
}

// append appends the keys that a command names.
func (f *keyFinder) append(dst []keyspace.Key, spec *command.Spec, args [][]byte) []keyspace.Key {
	first, last, step, ok := spec.KeyRange(len(args))
	switch {
	case !ok:
		f.refs, _ = spec.AppendKeys(args, f.refs[:0])
		for _, r := range f.refs {
			dst = append(dst, f.ks.Key(args[r.Arg]))
		}
	case first > 0:
		for i := first; i <= last && i < len(args); i += step {
			dst = append(dst, f.ks.Key(args[i]))
		}
	}
	return dst
}

// appendSlotted appends everything that has a slot in a request: its keys, or its sharded channels.
func (f *keyFinder) appendSlotted(dst []keyspace.Key, spec *command.Spec, args [][]byte) []keyspace.Key {
	if !spec.NamesChannels() {
		return f.append(dst, spec, args)
	}
	last := len(args)
	if spec.Keys[0].LastKey == 0 {
		last = min(last, 2)
	}
	for _, name := range args[1:last] {
		dst = append(dst, f.ks.Key(name))
	}
	return dst
}
