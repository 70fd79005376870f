package rdb

import (
	"encoding/binary"
	"math"
	"strings"

	"kvorum/data/mem"
	"kvorum/internal/invariants"
)

// Some types of kvorum are types of modules in Redis. All of them have the RDB type 7:
//
//	value: | id, as a length | parts | modEOF |
//	id:    | name, 9 letters of 6 bits | version of the encoding, 10 bits |
//	part:  | modInt or modUint | length |   | modFloat | 4 bytes |   | modDouble | 8 bytes |   | modString | string |
//
// A codec stages such a value with appendModuleID, a call for each part, and appendModuleEnd. Each call makes frames of its own,
// so that a rewriter can read them one by one: a number is one raw frame, and a string is a raw frame and a string frame.

// moduleType is a type of a module that kvorum has.
type moduleType struct {
	name     string   // nine letters
	versions []uint64 // the encodings that are read
	// build reads the parts of a value, but not modEOF. It has the contract of format.build.
	build func(b *Builder, in *input, to target, version uint64) mem.Handle
	// commands begins at the frame after the id, and must also read the frame of modEOF.
	commands *rewriter
}

// modules has a row for each type. The rows have no field names, so that the compiler asks for every field.
var modules = []moduleType{
	{"MBbloom--", []uint64{filterEncoding}, (*Builder).buildBloom, &sketchCommands},
	{"MBbloomCF", []uint64{filterEncoding}, (*Builder).buildCuckoo, &sketchCommands},
	{"CMSk-TYPE", []uint64{sketchEncoding}, (*Builder).buildCountMin, &sketchCommands},
	{"TopK-TYPE", []uint64{sketchEncoding}, (*Builder).buildTopK, &sketchCommands},
	{"TDIS-TYPE", []uint64{sketchEncoding}, (*Builder).buildTDigest, &sketchCommands},
	{jsonModule, []uint64{jsonAsNodes, jsonWithIndex, jsonAsText, jsonAsCBOR}, (*Builder).buildJSON, &jsonCommands},
}

// redisModuleType is the number that Redis has in digests for the types of all modules.
const redisModuleType = 5

const (
	moduleLetters     = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	moduleLetterBits  = 6
	moduleVersionBits = 10
)

// moduleID returns the id of a module's type in a version of its encoding.
func moduleID(name string, version uint64) (id uint64) {
	for i := range len(name) {
		id = id<<moduleLetterBits | uint64(strings.IndexByte(moduleLetters, name[i]))
	}
	return id<<moduleVersionBits | version
}

// moduleOf returns the row for an id, or nil if kvorum lacks the type or cannot read this version of it.
func moduleOf(id uint64) *moduleType {
	for i := range modules {
		for _, version := range modules[i].versions {
			if version == id&moduleVersion && moduleID(modules[i].name, version) == id {
				return &modules[i]
			}
		}
	}
	return nil
}

// buildModule is the format.build of all types of modules.
func (b *Builder) buildModule(in *input, to target, _ byte) mem.Handle {
	id := in.length()
	if in.err != nil {
		return 0
	}
	row := moduleOf(id)
	if row == nil {
		in.err = b.from.lacksModule(id)
		return 0
	}
	rec := row.build(b, in, to, id&moduleVersion)
	in.modulePart(modEOF)
	return rec
}

// skipModuleValue is the format.skip of all types of modules, known or not.
func (in *input) skipModuleValue(_ byte, limit int64) (whole bool) {
	in.length()
	return in.skipModuleParts(limit)
}

// skipModule skips the data that a module wrote outside of a value.
func (in *input) skipModule() { in.skipModuleParts(math.MaxInt64) }

// skipModuleParts skips parts up to modEOF, and reports whether it got there before the offset limit.
func (in *input) skipModuleParts(limit int64) (whole bool) {
	for in.err == nil {
		if in.at() > limit {
			return false
		}
		switch op := in.length(); op {
		case modEOF:
			return true
		case modInt, modUint:
			in.length()
		case modFloat:
			in.next(4)
		case modDouble:
			in.next(wordSize)
		case modString:
			if n, ok := in.peekPlainString(); ok && n <= sizeMax && int64(n) > limit-in.at() {
				return false
			}
			in.skipString()
		default:
			in.corrupt("part %d of the value of a module", op)
		}
	}
	return true
}

// peekPlainString returns the length of the next string if it is stored as it is, with a length of 32 or 64 bits. It consumes nothing.
func (in *input) peekPlainString() (n uint64, ok bool) {
	switch first := in.peek(1); {
	case first == nil:
	case first[0] == len32:
		if b := in.peek(1 + 4); b != nil {
			return uint64(binary.BigEndian.Uint32(b[1:])), true
		}
	case first[0] == len64:
		if b := in.peek(1 + wordSize); b != nil {
			return binary.BigEndian.Uint64(b[1:]), true
		}
	}
	return 0, false
}

// peek is next, but consumes nothing.
func (in *input) peek(n int) []byte {
	b := in.next(n)
	in.r -= len(b)
	return b
}

// modulePart reads the opcode of a part, which must be op.
func (in *input) modulePart(op uint64) {
	if got := in.length(); got != op {
		in.corrupt("part %d in the value of a module, where part %d belongs", got, op)
	}
}

// moduleUint reads an unsigned part.
func (in *input) moduleUint() uint64 {
	in.modulePart(modUint)
	return in.length()
}

// moduleInt reads a signed part. Redis writes these with the opcode of unsigned ones.
func (in *input) moduleInt() int64 {
	if op := in.length(); op != modInt && op != modUint {
		in.corrupt("part %d in the value of a module, where an integer belongs", op)
	}
	return int64(in.length())
}

// moduleDouble reads a part of 64 bits.
func (in *input) moduleDouble() float64 {
	in.modulePart(modDouble)
	return math.Float64frombits(in.uint64())
}

// moduleString reads a string part, borrowed until the next read.
func (in *input) moduleString() []byte {
	in.modulePart(modString)
	return in.string()
}

// appendModuleID appends the frame with which a value begins.
func appendModuleID(dst []byte, name string, version uint64) []byte {
	dst, start := openRaw(dst)
	return closeRaw(appendLen(dst, moduleID(name, version)), start)
}

// appendModuleUint appends the frame of an unsigned part.
func appendModuleUint(dst []byte, n uint64) []byte {
	dst, start := openRaw(dst)
	return closeRaw(appendLen(append(dst, modUint), n), start)
}

// appendModuleDouble appends the frame of a part of 64 bits.
func appendModuleDouble(dst []byte, x float64) []byte {
	dst, start := openRaw(dst)
	return closeRaw(binary.LittleEndian.AppendUint64(append(dst, modDouble), math.Float64bits(x)), start)
}

// appendModuleEnd appends the frame with which a value ends.
func appendModuleEnd(dst []byte) []byte { return appendModuleOp(dst, modEOF) }

// appendModuleOp appends a frame that has only an opcode.
func appendModuleOp(dst []byte, op byte) []byte { return append(dst, 1, 0, 0, 0, op) }

var moduleCommands = rewriter{"", (*Commander).beginModule, 0, nil}

// beginModule reads the id of a value, and goes on with the rewriter of its type.
func (c *Commander) beginModule() {
	id := uint64(c.length())
	row := moduleOf(id)
	if row == nil {
		invariants.Fail("rdb: a value of the type %s was staged, which has no row in module.go", moduleName(id))
	}
	c.how, c.module = row.commands, id
	c.how.begin(c)
}
