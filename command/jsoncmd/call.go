package jsoncmd

import (
	"bytes"
	"errors"

	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/ds/jsondoc"
	"kvorum/data/ds/jsonpath"
	"kvorum/data/keyspace"
	"kvorum/data/object"
)

// call is a running command, with scratch memory that its Ctx keeps for the next one.
//
// A method that returns ok == false has ended the command: it has replied an error, or the command leaves the
// loop, or nobody waits for the reply any more. The handler then returns.
type call struct {
	*command.Ctx

	parser  jsondoc.Parser
	editor  jsondoc.Editor
	finder  jsonpath.Finder
	path    jsonpath.Path
	pathErr error  // of compiling path
	pause   func() // calls step

	text    []byte // the canonical text of arguments
	out     []byte // text that is replied or stored
	order   []int
	results []result
	groups  []group
	single  [1]jsonpath.Match // of replyText

	// The open key, and its document if it exists.
	key   keyspace.Key
	entry keyspace.Entry
	doc   jsondoc.Doc

	copied  int // size of all documents of which the command has made drafts
	largest int // size of the largest document that the command has opened

	plain [][]byte // if not nil, the request in a form that every server can replay

	work    int  // done or announced so far, in elements as Ctx.Long counts them
	draft   bool // doc is a copy, which no key has yet
	stopped bool // the command leaves the loop, or nobody waits for its reply
	changed bool // a key has been changed, so others must not run before the command ends

	dialect command.Dialect // of the server's data, if the command writes
	strict  bool            // Valkey itself may execute this command of a client
	varies  bool            // Valkey is known to do something else
	unsure  bool            // Valkey may do something else
	misread bool            // the version of Redis that executed the command may have read a path differently
}

const (
	// textPerElement is how many bytes of text are parsed or scanned in the time of one element of a long command.
	textPerElement = 32
	// Bytes of working memory: of a write for each element of its work, and of the matches of a path for each byte of the document.
	scratchPerElement = 3 * textPerElement
	scratchPerByte    = 16
	// After a command with more work or a longer buffer, the scratch memory is given up.
	keptWorkMax  = 1 << 14
	keptBytesMax = 256 << 10
)

func begin(c *command.Ctx) *call {
	x, _ := c.JSON.(*call)
	if x == nil {
		x = new(call)
		x.pause = func() { x.step() }
		x.parser.Pause, x.editor.Pause, x.finder.Progress = x.pause, x.pause, x.progress
		c.JSON = x
	}
	x.Ctx, x.work, x.plain = c, 0, nil
	x.draft, x.stopped, x.changed, x.misread = false, false, false, false
	x.text, x.out = x.text[:0], x.out[:0]
	x.chooseDialect()
	x.finder.Reset()
	x.finder.AsValkey, x.path.AsValkey = x.replaysValkey(), x.replaysValkey()
	x.finder.CompareOlder = x.replaysOlderRedis()
	return x
}

func (x *call) end() {
	x.copied, x.largest = 0, 0
	if x.work > keptWorkMax || cap(x.text)+cap(x.out)+x.editor.ScratchBytes() > keptBytesMax {
		x.JSON = nil
	}
}

// step is Ctx.Step, where that is allowed. A command that writes always goes on.
func (x *call) step() (ok bool) {
	if !x.changed && !x.stopped && !x.Step() {
		x.stopped = x.Spec.Flags&command.Write == 0
	}
	return !x.stopped
}

// announce adds work that is about to be done. With enough of it, the command leaves the loop.
func (x *call) announce(elements int) (ok bool) {
	x.work += elements
	if x.work >= x.LongFrom && x.Spec.Flags&command.Write != 0 {
		x.ExpectMemory(x.largest + x.work*scratchPerElement) // a draft, and the parsed text or the edits
	}
	if !x.changed && !x.stopped {
		x.stopped = x.Long(x.work)
	}
	return !x.stopped
}

// progress counts work whose amount was not known in advance.
func (x *call) progress(elements int) (ok bool) {
	if x.work+elements >= x.LongFrom {
		x.ExpectMemory(x.largest * scratchPerByte)
	}
	x.CheckSoon()
	return !x.tooManyMatches() && x.announce(elements) && x.step()
}

// fail replies an error.
func (x *call) fail(text string) (ok bool) {
	x.Err(text)
	return false
}

// open looks up key i. It may be absent.
func (x *call) open(i int) (ok bool) {
	return x.lookup(i) || x.fail(errWrongType)
}

// lookup is open without a reply. It reports whether the key is absent or a document.
func (x *call) lookup(i int) bool {
	x.key = x.Keys[i]
	if x.Spec.Flags&command.Write != 0 {
		x.entry = x.Write(i)
	} else {
		x.entry = x.Read(i)
	}
	switch {
	case !x.entry.OK():
	case x.entry.Type() != object.JSON:
		return false
	default:
		x.doc = object.JSONOf(x.entry.Rec)
		x.largest = max(x.largest, x.doc.Value().Size())
	}
	return true
}

// openExisting is open for a command that fails without its key.
func (x *call) openExisting() (ok bool) {
	return x.open(0) && (x.entry.OK() || x.fail(errNoKey))
}

var legacyRoot = []byte(".")

// pathAt returns argument i, or the default path if there are fewer arguments.
func (x *call) pathAt(i int) []byte {
	if i < len(x.Args) {
		return x.Args[i]
	}
	return legacyRoot
}

// compile compiles a path for evaluate.
func (x *call) compile(path []byte) {
	x.work += len(path) / textPerElement
	x.unsure = x.unsure || x.dialect == command.DialectValkey && bytes.IndexByte(path, 0) >= 0 // Valkey ends the path there
	x.pathErr = x.path.Compile(path)
}

// malformed is compile for a command that passes over a malformed path. A path with an operator that kvorum lacks does not count:
// evaluate fails on it.
func (x *call) malformed(path []byte) bool {
	x.compile(path)
	return x.pathErr != nil && !jsonpath.HasNewerSyntax(path)
}

// find returns the matches of a path in the open document.
func (x *call) find(path []byte) (matches []jsonpath.Match, ok bool) {
	x.compile(path)
	return x.evaluate()
}

// evaluate is find for the path that was compiled last. Only a command that writes gets the paths of the matches.
func (x *call) evaluate() (matches []jsonpath.Match, ok bool) {
	if x.pathErr != nil {
		x.misread = x.Sess.Replays()
		return nil, x.fail("-" + x.pathErr.Error())
	}
	matches, err := x.finder.Find(&x.path, x.doc.Value(), x.Spec.Flags&command.Write != 0)
	switch {
	case x.stopped:
		return nil, false
	case x.tooManyMatches():
		return nil, x.fail(errMatchMemory)
	case err != nil:
		return nil, x.fail("-ERR " + err.Error())
	}

	if x.dialect == command.DialectValkey {
		x.checkMatches(matches)
	}
	x.misread = x.misread || x.finder.OlderDiffers
	return matches, x.path.Operator() == "" || x.checkOperator()
}

// value is a parsed argument.
type value struct {
	text  []byte // canonical
	depth int
}

// fitsAt reports whether v may be put in so many containers.
func (v value) fitsAt(depth int) bool { return depth+v.depth <= jsondoc.DepthMax }

// parse appends the canonical text of an argument to x.text. code begins the reply to a syntax error, which in Redis
// depends on the command.
func (x *call) parse(arg []byte, code string) (v value, ok bool) {
	if !x.announce(len(arg) / textPerElement) {
		return v, false
	}
	from := len(x.text)
	text, err := x.parser.Append(x.text, arg)
	switch {
	case err == nil:
		x.text = text
		return value{text[from:], x.parser.Depth}, true
	case errors.Is(err, jsondoc.ErrEncoding):
		return v, x.fail(errNotUTF8)
	case errors.Is(err, jsondoc.ErrSize):
		return v, x.fail(errSize)
	}
	return v, x.fail(code + err.Error())
}

// The codes of parse.
const (
	noCode  = "-"
	errCode = "-ERR "
)

// ignoresFrom notes that the command ignores its arguments from i on, as in Redis. Valkey would reject them.
func (x *call) ignoresFrom(i int) {
	if len(x.Args) > i {
		x.plain = x.Args[:i]
	}
}

// feedPlain ends a write whose request not every server could replay.
func (x *call) feedPlain() {
	if x.Dirty > 0 && x.EffectCount() == 0 {
		x.Effect(x.plain...)
	}
	x.plain = nil
}

// integer returns argument i as an integer.
func (x *call) integer(i int) (n int, ok bool) {
	n64, ok := num.ParseInt64(x.Args[i])
	return int(n64), ok || x.fail(errNotInt)
}

// operand returns the argument that follows the option at i.
func (x *call) operand(i int) (arg []byte, ok bool) {
	if i+1 == len(x.Args) {
		return nil, x.fail(x.Spec.ErrArity())
	}
	return x.Args[i+1], true
}

// is reports whether an argument is a word, in any case.
func is(arg []byte, word string) bool {
	return len(arg) == len(word) && bytes.EqualFold(arg, []byte(word))
}
