package rdb

import (
	"encoding/binary"

	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/list"
	"kvorum/data/object/stream"
	"kvorum/internal/invariants"
)

// nodePage is how many bytes of a long node are staged at once.
const nodePage = 32 << 10

// StageNode appends the frames of a node of a list or a stream, given as its memory block, so that
// no cursor is needed. A long node is staged in pages: the first call has from 0, each further call
// the value of next that the last one returned. next is 0 after the last page.
func (f *Form) StageNode(dst []byte, t object.Type, node mem.Handle, from int) (out []byte, next int) {
	if t != object.List && t != object.Stream {
		invariants.Fail("rdb: the nodes of a %s cannot be staged one by one", t.Name())
	}
	block := mem.View(node, mem.BlockSize(node))
	long, at := len(block) > 2*nodePage, 0
	if t == object.Stream {
		at = object.StreamNodeHead
	} else if !long || f.Version < versionListpacks || list.Compressed(block) {
		return f.stageListBlock(dst, block), 0
	}
	content, container := listpack.Open(block[at:]), byte(nodePacked)
	if t == object.List {
		container, content = listNodeContent(content)
	}
	if from == 0 {
		if t == object.Stream {
			if stream.Emptied(content) {
				return dst, 0
			}
			dst = append(binary.LittleEndian.AppendUint32(dst, frameString|idSize), block[:at]...)
		} else {
			dst = append(dst, 1, 0, 0, 0, container)
		}
		if !long {
			return appendString(dst, content), 0
		}
		dst = appendLongFrame(dst, len(content))
	}
	to := min(from+nodePage, len(content))
	dst = append(dst, content[from:to]...)
	if to == len(content) {
		return dst, 0
	}
	return dst, to
}
