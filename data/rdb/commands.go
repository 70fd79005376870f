package rdb

import (
	"encoding/binary"
	"strconv"

	"kvorum/data/ds/listpack"
	"kvorum/data/object/stream"
	"kvorum/internal/invariants"
	"kvorum/resp"
)

// Commander turns frames into commands, for the base file of an AOF that is not in the RDB format:
// all Redis servers can read it, and so can tools that know only the protocol. The zero value is
// ready to use. It belongs to one goroutine. The frames must come from a Form with VersionMax.
type Commander struct {
	out []byte // commands so far
	in  frames // frames still to read

	at        stage
	key       []byte    // name of the key that is being written
	valueType byte      // RDB type of its value
	how       *rewriter // that of valueType
	module    uint64    // id of the type, if it is that of a module
	expiry    int64     // Unix milliseconds at which the key expires, -1: never
	left      int       // how many elements, nodes or groups are still to come
	textLeft  int       // how many bytes of a long string are still to come
	trailer   int       // how many at its end are no part of the argument, but of a listpack
	base      int64     // expiry times of fields are relative to it (timed.go)
	empty     bool      // the stream has had no entries so far
	group     stagedGroup

	partial []byte // frames of a node that has come only in part
	missing int    // bytes of this node still to come

	items  []byte      // arguments of the next command that adds elements
	words  int         // number of words in items
	count  int         // number of elements in items
	after  []byte      // commands to write behind the one that adds the elements
	digits [2][24]byte // texts of integers from a listpack
	number [24]byte    // result of int
}

// rewriter says how the Commander turns a value of an RDB type into commands.
type rewriter struct {
	add     string           // command that adds what Commander.word collects; "" if the functions write commands themselves
	begin   func(*Commander) // reads the frames before the elements; or all frames, and calls end
	frames  int              // number of frames of an element or node
	element func(*Commander) // reads these frames; nil if the value has no elements
}

// stage says what the next frame is.
type stage uint8

const (
	atKey stage = iota
	atText
	atElement
	atLongElement
	atCounters
	atGroup
	atPending
	atProducers
	atPayload
	atJSONEnd
)

const (
	itemsMax     = 64       // most elements that one command adds, as in Redis
	itemBytesMax = 64 << 10 // size in bytes of the elements from which a command is ended

	idText = 48 // enough bytes for the text of a stream ID
)

// Append appends the commands for staged frames: whole keys, or the next part of a large key, which
// may end in the middle of a long string.
func (c *Commander) Append(dst, staged []byte) []byte {
	c.out, c.in = dst, frames{staged}
	if c.missing > 0 {
		c.resume()
	}
	for len(c.in.b) > 0 {
		switch c.at {
		case atKey:
			c.begin()
		case atText, atLongElement:
			c.text(c.in.upTo(c.textLeft))
		case atElement:
			c.element()
		case atCounters:
			c.counters()
		case atGroup:
			c.in.next()
			c.beginGroup()
		case atPending:
			c.pending()
		case atProducers:
			c.producers()
		case atPayload:
			c.payload()
		case atJSONEnd:
			c.in.bytes()
			c.end()
		}
	}
	dst, c.out, c.in.b = c.out, nil, nil
	return dst
}

// int returns a number as text, valid until the next call.
func (c *Commander) int(n int64) []byte { return strconv.AppendInt(c.number[:0], n, 10) }

// command appends a command about the open key. name holds the words before the key.
func (c *Commander) command(name []string, args ...[]byte) {
	c.out = resp.AppendArrayHead(c.out, len(name)+1+len(args))
	for _, word := range name {
		c.out = resp.AppendBulk(c.out, []byte(word))
	}
	c.out = resp.AppendBulk(c.out, c.key)
	for _, arg := range args {
		c.out = resp.AppendBulk(c.out, arg)
	}
}

// begin begins the next key.
func (c *Commander) begin() {
	start := c.in.bytes()
	c.valueType, c.expiry = start[len(start)-1], -1
	if start[0] == opExpireMs && len(start) > wordSize {
		c.expiry = int64(binary.LittleEndian.Uint64(start[1:]))
	}
	c.key = append(c.key[:0], c.in.bytes()...)
	c.at, c.base = atElement, 1
	c.how = formats[c.valueType].commands
	if c.how == nil {
		invariants.Fail("rdb: type %d (%s) cannot be written as commands: its row in types.go has none", c.valueType, typeName(c.valueType))
	}
	c.how.begin(c)
}

// beginElements reads how many elements or nodes follow.
func (c *Commander) beginElements() { c.left = c.length() }

// wholePacked reads a value that is one listpack.
func (c *Commander) wholePacked() {
	c.packed(c.in.bytes())
	c.end()
}

// length reads a frame that contains just one length.
func (c *Commander) length() int {
	in := input{buf: c.in.bytes(), mark: -1}
	return int(in.length())
}

// beginText begins the SET command of a string with the bytes of it that have come.
func (c *Commander) beginText() { c.beginLastArgument("SET") }

// beginLastArgument begins a command whose arguments are the key, args, and the string in the next frame.
func (c *Commander) beginLastArgument(name string, args ...string) {
	b, _, left := c.in.next()
	c.beginCommand(name, len(b)+left, args...)
	c.at, c.textLeft = atText, len(b)+left
	c.text(b)
}

// beginCommand appends a command up to the bytes of its last argument, of which there are size. Before it stand the key and args.
func (c *Commander) beginCommand(name string, size int, args ...string) {
	c.out = resp.AppendArrayHead(c.out, 3+len(args))
	c.out = resp.AppendBulk(resp.AppendBulk(c.out, []byte(name)), c.key)
	for _, arg := range args {
		c.out = resp.AppendBulk(c.out, []byte(arg))
	}
	c.out = append(append(append(c.out, '$'), c.int(int64(size))...), '\r', '\n')
}

// text adds the next bytes of a string.
func (c *Commander) text(b []byte) {
	c.out = append(c.out, b[:min(len(b), max(c.textLeft-c.trailer, 0))]...)
	c.textLeft -= len(b)
	if c.textLeft > 0 {
		return
	}
	c.out = append(c.out, '\r', '\n')
	switch {
	case c.at == atLongElement:
		c.out, c.after = append(c.out, c.after...), c.after[:0]
		c.at, c.trailer = atElement, 0
		c.endElement()
	case c.valueType == typeModule:
		c.at = atJSONEnd
	default:
		c.end()
	}
}

// end ends the open key.
func (c *Commander) end() {
	c.flush()
	if c.expiry >= 0 {
		c.command([]string{"PEXPIREAT"}, c.int(c.expiry))
	}
	c.at = atKey
}

// word adds a word to the elements of the next command.
func (c *Commander) word(b []byte) {
	c.items = resp.AppendBulk(c.items, b)
	c.words++
}

// item ends an element of the next command, which may consist of several words.
func (c *Commander) item() {
	c.count++
	if c.count == itemsMax || len(c.items) >= itemBytesMax {
		c.flush()
	}
}

// flush appends the command that adds the collected elements, and the commands in after.
func (c *Commander) flush() {
	if c.count == 0 {
		return
	}
	c.out = resp.AppendArrayHead(c.out, 2+c.words)
	c.out = resp.AppendBulk(resp.AppendBulk(c.out, []byte(c.how.add)), c.key)
	c.out = append(append(c.out, c.items...), c.after...)
	c.items, c.after = c.items[:0], c.after[:0]
	c.words, c.count = 0, 0
}

// resume continues a node that had come only in part.
func (c *Commander) resume() {
	b := c.in.upTo(c.missing)
	c.partial = append(c.partial, b...)
	c.missing -= len(b)
	if c.missing > 0 {
		return
	}
	rest := c.in
	c.in = frames{c.partial}
	c.partial = nil
	c.element()
	c.in = rest
}

// element reads an element or a node of the open key.
func (c *Commander) element() {
	missing := c.in.missing(c.how.frames)
	switch {
	case missing == 0:
		c.how.element(c)
		c.endElement()
	case c.valueType == typeHash || c.valueType == typeHashExpiry:
		c.beginLongField()
	case c.valueType == typeQuicklist2 && c.beginLongItem():
		// The node has only this item.
	default: // a node with several entries can be read only as a whole
		c.missing = missing
		c.partial = append(make([]byte, 0, len(c.in.b)+missing), c.in.b...)
		c.in.b = nil
	}
}

// beginLongField begins a command of its own for a field whose value comes in parts, so that these are passed on as they come.
func (c *Commander) beginLongField() {
	c.flush()
	expiry := int64(0)
	if c.valueType == typeHashExpiry {
		expiry = c.fieldExpiry()
	}
	name := c.in.bytes()
	c.expireField(name, expiry)
	b, _, left := c.in.next()
	c.beginCommand(c.how.add, len(b)+left, string(name))
	c.at, c.textLeft = atLongElement, len(b)+left
	c.text(b)
}

// beginLongItem is beginLongField for the node of a list. It reports false, and reads nothing, unless the node is one string.
func (c *Commander) beginLongItem() bool {
	in := c.in
	container := in.bytes()
	b, _, left := in.next()
	at, size := 0, len(b)+left
	if container[0] != nodePlain {
		var ok bool
		at, size, ok = listpack.SoleLongString(b)
		if !ok {
			return false
		}
	}

	c.in = in
	c.flush()
	c.beginCommand(c.how.add, size)
	c.at, c.textLeft = atLongElement, len(b)+left-at
	c.trailer = c.textLeft - size
	c.text(b[at:])
	return true
}

// endElement goes on after an element or a node.
func (c *Commander) endElement() {
	c.left--
	switch {
	case c.left > 0:
	case c.valueType == typeStream3, c.valueType == typeStream5:
		c.at = atCounters
	default:
		c.end()
	}
}

// field adds a field with its value. expiry is when it expires, 0 if it has no TTL.
func (c *Commander) field(name, value []byte, expiry int64) {
	c.word(name)
	c.word(value)
	c.expireField(name, expiry)
	c.item()
}

// expireField has the TTL of a field set after the command that adds it. expiry is 0 if it has none.
func (c *Commander) expireField(name []byte, expiry int64) {
	if expiry != 0 {
		c.after = resp.AppendCommand(c.after, []byte("HPEXPIREAT"), c.key, c.int(expiry), []byte("FIELDS"), []byte("1"), name)
	}
}

// packed adds the elements in a listpack.
func (c *Commander) packed(lp []byte) {
	for p := listpack.HeaderSize; p < listpack.End(lp); {
		var v, w, expiry listpack.Value
		v, p = listpack.At(lp, p)
		first := v.Bytes(c.digits[0][:])
		switch c.valueType {
		case typeHashListpack:
			w, p = listpack.At(lp, p)
			c.field(first, w.Bytes(c.digits[1][:]), 0)
			continue
		case typeHashPackExpiry:
			w, p = listpack.At(lp, p)
			expiry, p = listpack.At(lp, p)
			c.field(first, w.Bytes(c.digits[1][:]), expiry.Int)
			continue
		case typeZSetListpack:
			w, p = listpack.At(lp, p)
			c.word(w.Bytes(c.digits[1][:]))
		}
		c.word(first)
		c.item()
	}
}

// entries appends a command for each entry of a stream's node.
func (c *Commander) entries(base stream.ID, lp []byte) {
	var buf [idText]byte
	for e := stream.Entries(base, lp); e.Valid(); e.Next() {
		c.empty = false
		c.out = resp.AppendArrayHead(c.out, 3+2*e.Fields())
		c.out = resp.AppendBulk(resp.AppendBulk(c.out, []byte("XADD")), c.key)
		c.out = resp.AppendBulk(c.out, e.ID().Append(buf[:0]))
		for range e.Fields() {
			field, value := e.Pair()
			c.out = resp.AppendBulk(c.out, field.Bytes(c.digits[0][:]))
			c.out = resp.AppendBulk(c.out, value.Bytes(c.digits[0][:]))
		}
	}
}

// counters reads what follows the nodes of a stream.
func (c *Commander) counters() {
	if c.empty {
		c.command([]string{"XADD"}, []byte("MAXLEN"), []byte("0"), []byte("0-1"), []byte("x"), []byte("y"))
	}
	in := input{buf: c.in.bytes(), mark: -1}
	id := func() stream.ID { return stream.ID{Ms: in.length(), Seq: in.length()} }
	in.length()
	last := id()
	id() // the first id
	deleted := id()
	added := in.length()
	c.left = int(in.length())
	c.command([]string{"XSETID"}, last.Append(nil), []byte("ENTRIESADDED"), strconv.AppendUint(nil, added, 10), []byte("MAXDELETEDID"), deleted.Append(nil))
	c.nextGroup()
}

// nextGroup goes on with the next group of a stream, or with what follows the last one.
func (c *Commander) nextGroup() {
	switch {
	case c.left > 0:
		c.at = atGroup
	case c.valueType == typeStream5:
		c.at = atProducers
	default:
		c.end()
	}
}

// beginGroup appends the command that creates a group.
func (c *Commander) beginGroup() {
	g := &c.group
	g.readHead(&c.in)
	c.command([]string{"XGROUP", "CREATE"}, g.name, g.last.Append(nil), []byte("ENTRIESREAD"), c.int(g.read))
	c.at = atPending
	if g.left == 0 {
		c.endGroup()
	}
}

// force is given twice, with which kvorum also restores a pending entry whose message is gone (command/streamcmd/restoring.go).
var force = []byte("FORCE")

// pending appends commands that make entries pending. They also create the consumers of these
// entries.
func (c *Commander) pending() {
	g := &c.group
	var id, time [idText]byte
	for b := c.in.bytes(); len(b) > 0; {
		var p stagedPending
		p, b = g.takePending(b)
		if p.with == nil {
			continue // see endGroup
		}
		c.command([]string{"XCLAIM"}, g.name, p.with.name, []byte("0"), idAt(p.id).Append(id[:0]),
			[]byte("TIME"), strconv.AppendInt(time[:0], p.time, 10), []byte("RETRYCOUNT"), c.int(p.count), []byte("JUSTID"), force, force)
	}
	if g.left == 0 {
		c.endGroup()
	}
}

// endGroup appends commands that create the consumers without pending entries, and the released entries.
func (c *Commander) endGroup() {
	g := &c.group
	for i := range g.consumers {
		if one := &g.consumers[i]; one.count == 0 {
			c.command([]string{"XGROUP", "CREATECONSUMER"}, g.name, one.name)
		}
	}
	for _, r := range g.releases() {
		c.command([]string{"XNACK"}, g.name, []byte("FAIL"), []byte("IDS"), []byte("1"), r.id.Append(nil),
			[]byte("RETRYCOUNT"), c.int(max(r.count, 0)), force, force)
	}
	c.group = stagedGroup{}
	c.left--
	c.nextGroup()
}
