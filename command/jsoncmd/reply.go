package jsoncmd

import (
	"kvorum/command"
	"kvorum/data/ds/jsondoc"
	"kvorum/data/ds/jsonpath"
)

// replyBytesMax limits the text that a command replies about one document. Paths can select a value many times.
const replyBytesMax = 1 << 30

// format is the option FORMAT of JSON.GET and JSON.ARRPOP.
type format uint8

const (
	asText  format = iota // STRING, STRINGS
	expand1               // null, booleans and numbers as the types of RESP3, other values as text
	expand                // all values as the types of RESP3
)

const (
	errFormat      = "-ERR wrong reply format"
	errFormatRESP2 = "-ERR FORMAT argument is not supported on RESP2"
)

// parseFormat reads the operand of FORMAT. textName is what the command calls asText.
func (x *call) parseFormat(arg []byte, textName string) (f format, ok bool) {
	switch string(arg) {
	case textName:
		return asText, true
	case "EXPAND1":
		return expand1, true
	case "EXPAND":
		return expand, true
	}
	return asText, x.fail(errFormat)
}

func (x *call) resp3() bool { return x.W.Proto == 3 }

// group is the matches of one path in a text.
type group struct {
	name    []byte // the path as a JSON string, if the text is an object
	matches []jsonpath.Match
}

// composition is a JSON text that is made of stored values.
type composition struct {
	groups []group // exactly one, unless they are named
	named  bool    // the text is an object with a member for each group
	legacy bool    // a group stands for its only match, not for an array of its matches
}

var colon = []byte(":")

// parts calls text for the punctuation and the names, and value for the values, in order, while they return true.
func (t *composition) parts(text func([]byte) bool, value func(jsondoc.Value) bool) bool {
	mark := func(wanted bool, c byte) bool { return !wanted || text(jsondoc.Punctuation(c)) }
	ok := mark(t.named, '{')
	for i, g := range t.groups {
		ok = ok && mark(i > 0, ',') && (!t.named || text(g.name) && text(colon)) && mark(!t.legacy, '[')
		for j := 0; ok && j < len(g.matches); j++ {
			ok = mark(j > 0, ',') && value(g.matches[j].Value)
		}
		ok = ok && mark(!t.legacy, ']')
	}
	return ok && mark(t.named, '}')
}

// write calls fn for all parts of the text while it returns true.
func (t *composition) write(fn func([]byte) bool) bool {
	return t.parts(fn, func(v jsondoc.Value) bool { return v.Parts(fn) })
}

func (t *composition) size() (size int) {
	t.parts(
		func(b []byte) bool { size += len(b); return true },
		func(v jsondoc.Value) bool { size += v.Size(); return true })
	return size
}

// replyComposition replies a text as one bulk string. An error takes the place of this string.
func (x *call) replyComposition(t *composition, style *jsondoc.Style) (ok bool) {
	size := t.size()
	switch {
	case size > replyBytesMax:
		return x.fail(errReplySize)
	case !style.Plain():
		added := len(style.Indent) + len(style.Newline) + len(style.Space) // for each item, of perhaps 16 bytes
		return x.announce(size/16*added/copiedPerElement) && x.replyFormatted(t, style)
	case !x.announce(size / copiedPerElement):
		return false
	}
	x.W.BulkHead(size)
	ok = t.write(func(part []byte) bool {
		if len(part) <= command.BytesPerElement || x.changed {
			x.W.Raw(part)
		} else {
			x.Raw(part)
		}
		return x.step()
	})
	x.W.RawString("\r\n")
	return ok
}

// copiedPerElement is how many bytes of stored text are replied in the time of one element of a long command.
const copiedPerElement = 256

func (x *call) replyFormatted(t *composition, style *jsondoc.Style) (ok bool) {
	f := jsondoc.Formatter{Style: *style, Out: x.out[:0], Limit: replyBytesMax}
	fits, counted := true, 0
	ok = t.write(func(part []byte) bool {
		fits = f.Write(part)
		elements := (len(f.Out) - counted) / textPerElement
		counted += elements * textPerElement
		return fits && (elements == 0 || x.progress(elements))
	})
	x.out = f.Out
	switch {
	case !fits:
		x.Err(errReplySize)
	case ok:
		x.W.Bulk(f.Out)
	}
	return ok
}

// replyText replies the text of a value.
func (x *call) replyText(v jsondoc.Value, style *jsondoc.Style) (ok bool) {
	x.single[0].Value = v
	return x.replyComposition(&composition{groups: []group{{matches: x.single[:]}}, legacy: true}, style)
}

// announceScan announces that the whole text of the matches is scanned for a reply.
func (x *call) announceScan(matches []jsonpath.Match) (ok bool) {
	size := 0
	for _, m := range matches {
		size += m.Value.Size()
	}
	if size > replyBytesMax {
		return x.fail(errReplySize)
	}
	return x.announce(size / textPerElement)
}

func (x *call) replyNumber(n jsondoc.Number) {
	if n.IsInt {
		x.W.Int(n.Int)
	} else {
		x.W.Double(n.Float)
	}
}

// replyExpanded replies a value in the format expand or expand1.
func (x *call) replyExpanded(v jsondoc.Value, f format, style *jsondoc.Style) (ok bool) {
	switch kind := v.Kind(); {
	case kind == jsondoc.Null:
		x.W.Null()
	case kind == jsondoc.Boolean:
		x.W.Bool(v.Bool())
	case kind.IsNumber():
		x.replyNumber(v.Number())
	case f == expand1:
		return x.replyText(v, style)
	case kind == jsondoc.String:
		x.W.Bulk(jsondoc.Unquote(v.Scalar()))
	case kind == jsondoc.Array:
		x.W.Array(v.Len())
	default:
		x.W.Map(v.Len())
	}
	ok = x.step()
	for it := v.Items(); ok && it.Next(); {
		if it.Name != nil {
			x.W.Bulk(jsondoc.Unquote(it.Name))
		}
		ok = x.replyExpanded(it.Value, f, style)
	}
	return ok
}
