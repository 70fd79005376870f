package aof

import (
	"bytes"
	"strconv"
)

// A member of a group with min-sync-replicas must know after any crash how much of which replication stream its AOF has,
// because elections compare that. The history file cannot tell: it is a second file, and a power loss may leave it older than
// the AOF. So a member also writes its position into the incr file, where one fsync covers it together with the data. The lines
// are annotations, which every server that reads a multi-part AOF skips:
//
//	#REPL:<id>:<offset>   the data are this state of this replication ID, and the following commands are its stream
//	#REPL:local           the following commands are in no stream, and leave the position as it is
//	#REPL:end             the position holds unless commands follow: nothing is known about those
//	#REPL:void            the data are no known state of any replication ID
//
// The end of a file counts as "end".

// PositionKind tells the forms of the annotation apart.
type PositionKind uint8

// The kinds, in the order of the table above. The zero value is what holds at the beginning of a file.
const (
	PositionEnd PositionKind = iota
	PositionAt
	PositionLocal
	PositionVoid
)

// Position is an annotation about the replication ID and offset of the data.
type Position struct {
	Kind   PositionKind
	ID     string // with PositionAt: replication ID
	Offset int64  // with PositionAt: replication offset
}

const positionMark = "#REPL:"

var positionWords = [...]string{PositionEnd: "end", PositionLocal: "local", PositionVoid: "void"}

// Append appends the annotation line.
func (p Position) Append(dst []byte) []byte {
	dst = append(dst, positionMark...)
	if p.Kind == PositionAt {
		dst = append(append(dst, p.ID...), ':')
		dst = strconv.AppendInt(dst, p.Offset, 10)
	} else {
		dst = append(dst, positionWords[p.Kind]...)
	}
	return append(dst, '\r', '\n')
}

// parsePosition reads an annotation line, and reports whether it is about the position. One that cannot be read voids it.
func parsePosition(line []byte) (Position, bool) {
	rest, ok := bytes.CutPrefix(bytes.TrimRight(line, "\r\n"), []byte(positionMark))
	if !ok {
		return Position{}, false
	}
	id, digits, _ := bytes.Cut(rest, []byte{':'})
	if offset, ok := number(digits); ok && offset >= 0 && len(id) == historyIDSize {
		return Position{PositionAt, string(id), offset}, true
	}
	for kind, word := range positionWords {
		if word != "" && string(rest) == word {
			return Position{Kind: PositionKind(kind)}, true
		}
	}
	return Position{Kind: PositionVoid}, true
}
