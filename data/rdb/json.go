package rdb

import (
	"crypto/sha1"
	"math"
	"strconv"

	"kvorum/data/ds/jsondoc"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// JSON documents are values of the module type ReJSON-RL. These are the parts of its encodings:
//
//	0: a tree of nodes, see appendOldJSON
//	2: | text | number of indexes | if there are any, two strings |
//	3: | text |                      Redis up to 8.6, and Valkey
//	4: | CBOR |                      Redis 8.8
//
// Encoding 3 is written, which all of these servers load.

const (
	jsonModule = "ReJSON-RL"

	jsonAsNodes   = 0
	jsonWithIndex = 2
	jsonAsText    = 3
	jsonAsCBOR    = 4
)

// jsonCodec is the codec of JSON documents.
type jsonCodec struct{}

func (jsonCodec) typeOf(Form, mem.Handle) byte { return typeModule }

// COMPAT: json-digest: the digest covers the text; Redis ignores the contents of a document.
func (jsonCodec) digest(d *Digest, rec mem.Handle) {
	sum := sha1.New()
	object.JSONOf(rec).Value().Parts(func(part []byte) bool {
		sum.Write(part)
		return true
	})
	d.Mix(sum.Sum(nil))
}

func (jsonCodec) stage(f Form, dst []byte, rec mem.Handle) []byte {
	doc := object.JSONOf(rec)
	v := doc.Value()
	if f.Part == nil || !object.Big(rec) {
		dst = appendStringFrame(appendJSONStart(dst), v.Size())
		return appendModuleEnd(v.Append(dst))
	}
	dst = appendLongFrame(appendJSONStart(dst), v.Size())
	v.Parts(func(part []byte) bool {
		dst = f.Part(append(dst, part...))
		return true
	})
	return appendModuleEnd(dst)
}

// appendJSONStart appends the frames before that of the text.
func appendJSONStart(dst []byte) []byte {
	return appendModuleOp(appendModuleID(dst, jsonModule, jsonAsText), modString)
}

// jsonScratch is what a Builder keeps from one document to the next.
type jsonScratch struct {
	parser jsondoc.Parser
	editor jsondoc.Editor
	text   []byte
}

func (b *Builder) buildJSON(in *input, to target, version uint64) mem.Handle {
	const keptMax = 1 << 20 // bytes of a document whose scratch memory is worth keeping
	var source []byte
	var err error
	switch version {
	case jsonAsNodes:
		source = in.appendOldJSON(nil, 0)
	case jsonAsCBOR:
		source, err = jsondoc.AppendFromCBOR(nil, in.moduleString())
	default:
		source = in.moduleString()
	}
	s := &b.json
	s.parser.Pause, s.editor.Pause = b.Pause, b.Pause
	if err == nil && in.err == nil {
		s.text, err = s.parser.Append(s.text[:0], source)
	}
	if err != nil && in.err == nil {
		in.corrupt("JSON document: %v", err)
	}
	if version == jsonWithIndex && in.moduleUint() > 0 {
		in.moduleString()
		in.moduleString()
	}
	if in.err != nil {
		return 0
	}
	rec := object.NewJSON(to.arena, to.key, s.editor.New(to.arena, s.text), to.access)
	if cap(s.text) > keptMax {
		*s = jsonScratch{}
	}
	return rec
}

// The kinds of nodes in encoding 0.
const (
	oldNull = 1 << iota
	oldString
	oldDouble
	oldInteger
	oldBoolean
	oldObject
	oldArray
	oldMember
)

// appendOldJSON reads a node of encoding 0, and appends its text. A node is its kind and then its value. A container has
// the number of its items and then the items; a member is oldMember, its name, and a node.
func (in *input) appendOldJSON(dst []byte, depth int) []byte {
	switch kind := in.moduleUint(); {
	case depth > jsondoc.DepthMax:
		in.corrupt("JSON document: nested too deeply")
	case kind == oldNull:
		dst = append(dst, "null"...)
	case kind == oldString:
		dst = jsondoc.AppendQuoted(dst, in.moduleString())
	case kind == oldInteger:
		dst = strconv.AppendInt(dst, in.moduleInt(), 10)
	case kind == oldBoolean:
		s := in.moduleString()
		dst = strconv.AppendBool(dst, len(s) > 0 && s[0] == '1')
	case kind == oldDouble:
		f := in.moduleDouble()
		if math.IsNaN(f) || math.IsInf(f, 0) {
			in.corrupt("JSON document: the number %v", f)
			break
		}
		dst = jsondoc.AppendFloat(dst, f)
	case kind == oldArray:
		dst = append(in.appendOldItems(append(dst, '['), false, depth), ']')
	case kind == oldObject:
		dst = append(in.appendOldItems(append(dst, '{'), true, depth), '}')
	default:
		in.corrupt("JSON document: node of kind %d", kind)
	}
	return dst
}

func (in *input) appendOldItems(dst []byte, named bool, depth int) []byte {
	for i, count := uint64(0), in.moduleUint(); i < count && in.err == nil; i++ {
		if i > 0 {
			dst = append(dst, ',')
		}
		if named {
			if kind := in.moduleUint(); kind != oldMember {
				in.corrupt("JSON document: node of kind %d in place of a member", kind)
			}
			dst = append(jsondoc.AppendQuoted(dst, in.moduleString()), ':')
		}
		dst = in.appendOldJSON(dst, depth+1)
	}
	return dst
}

var jsonCommands = rewriter{"", (*Commander).beginJSON, 0, nil}

// beginJSON begins the JSON.SET command of a document.
func (c *Commander) beginJSON() {
	c.in.bytes() // the opcode of the text
	c.beginLastArgument("JSON.SET", "$")
}
