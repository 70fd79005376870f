package memcache

import (
	"bytes"
	"math"
	"strconv"
)

// Kind is a group of commands that have the same form and the same replies.
type Kind uint16

// The kinds of commands.
const (
	Get         Kind = iota // get, gets
	GetAndTouch             // gat, gats
	Store                   // set, add, replace, append, prepend, cas
	Change                  // delete, incr, decr, touch
	Version
	Quit
)

const (
	// LineMax is the size in bytes of the longest line that every memcached reads. Only the lines of get and gets may be longer there.
	LineMax = 1024

	keysLineMax = 16 << 20 // longest line of a command with many keys
	keyMax      = 250
	dataMax     = 1<<30 - 2*LineMax // memcached's items have at most 1 GiB
	binaryMagic = 0x80              // first byte of each request of the binary protocol
)

// Request is a request of a client. All its bytes are borrowed from the input.
type Request struct {
	Kind Kind
	Keys [][]byte
	// Head is what stands before the keys of Get and GetAndTouch: "gat 60".
	Head []byte
	// Bytes is the request for a server. With NoReply it ends before the word noreply, and Rest is what follows the word.
	Bytes, Rest []byte
	NoReply     bool
}

// Refusal says what a client gets for a request that no server is to see.
type Refusal struct {
	Reply string // bytes of the error reply; empty after noreply, because the client would mistake them for the reply to its next request
	Ends  bool   // the connection must end
}

// Replies to wrong requests, in memcached's words where it has some.
const (
	errUnknown  = "ERROR\r\n"
	errFormat   = "CLIENT_ERROR bad command line format\r\n"
	errChunk    = "CLIENT_ERROR bad data chunk\r\n"
	errDelta    = "CLIENT_ERROR invalid numeric delta argument\r\n"
	errExpiry   = "CLIENT_ERROR invalid exptime argument\r\n"
	errDelete   = "CLIENT_ERROR bad command line format.  Usage: delete <key> [noreply]\r\n"
	errTooLarge = "SERVER_ERROR object too large for cache\r\n"
	errLongLine = "CLIENT_ERROR line too long\r\n"
	errBinary   = "CLIENT_ERROR the proxy speaks only the text protocol\r\n"
)

// Parser reads the requests of one client. The zero value is ready.
type Parser struct {
	searched int // bytes at the front of the input that are known to have no line end
}

// Next reads the request at the front of the input into r, whose Keys it reuses, and returns the request's size. If the input has only a
// part of the request, the size is 0, and need is the size of the whole request, or 0 while that is unknown; the next call must get the
// same input with more behind it. After a refusal r means nothing, and so does the size if the refusal ends the connection.
func (p *Parser) Next(in []byte, r *Request) (size, need int, refusal *Refusal) {
	if len(in) > 0 && in[0] == binaryMagic {
		return 0, 0, &Refusal{errBinary, true}
	}
	end := bytes.IndexByte(in[p.searched:], '\n')
	whole := end >= 0
	end += p.searched
	if !whole {
		end = len(in)
	}
	if end >= keysLineMax || end >= LineMax && !hasManyKeys(in[:LineMax]) {
		return 0, 0, &Refusal{errLongLine, true}
	}
	if !whole {
		p.searched = end
		return 0, 0, nil
	}
	p.searched = 0
	start := len(in) - len(bytes.TrimLeft(in, " "))
	line := bytes.TrimSuffix(in[start:end], []byte("\r"))
	data, problem := r.read(line)
	size = end + 1
	if problem == "" && r.Kind == Store {
		size += data + len("\r\n")
		if len(in) < size {
			return 0, size, nil
		}
		if string(in[size-2:size]) != "\r\n" {
			problem = errChunk
		}
	}
	switch {
	case problem != "" && r.NoReply:
		return 0, 0, &Refusal{"", true}
	case problem != "":
		return size, 0, &Refusal{problem, r.Kind == Store || isHTTP(line)}
	case r.NoReply:
		r.Bytes, r.Rest = line[:bytes.LastIndex(line, []byte(" noreply"))], in[start+len(line):size]
	default:
		r.Bytes = in[start:size]
	}
	return size, 0, nil
}

// hasManyKeys reports whether a line, of which the beginning is given, may name any number of keys.
func hasManyKeys(begin []byte) bool {
	name, rest := word(begin)
	return len(rest) > 0 && (string(name) == "get" || string(name) == "gets" || string(name) == "gat" || string(name) == "gats")
}

// isHTTP reports whether a line is the first one of a browser, through which a web page could send requests.
func isHTTP(line []byte) bool { return bytes.Contains(line, []byte(" HTTP/")) }

// word returns the first word of a text, empty if it has none, and what follows the word.
func word(text []byte) (first, rest []byte) {
	text = bytes.TrimLeft(text, " ")
	if end := bytes.IndexByte(text, ' '); end >= 0 {
		return text[:end], text[end:]
	}
	return text, nil
}

// read takes a line apart. It returns the size of the data that follow the line, or the reply to a wrong line.
func (r *Request) read(line []byte) (data int, problem string) {
	name, rest := word(line)
	*r = Request{Keys: r.Keys[:0], Head: name}
	for w, rest := word(rest); len(w) > 0; w, rest = word(rest) {
		r.Keys = append(r.Keys, w)
	}
	switch string(name) {
	case "get", "gets":
		return 0, checkKeys(r.Keys)
	case "gat", "gats":
		return 0, r.readGetAndTouch(line, rest)
	}
	words := r.Keys
	if n := len(words); n > 0 && string(words[n-1]) == "noreply" && (n > 1 || string(name) != "delete") { // noreply may be a key, too
		r.NoReply, words = true, words[:n-1]
	}
	r.Keys = words[:min(len(words), 1)]
	switch string(name) {
	case "set", "add", "replace", "append", "prepend", "cas":
		r.Kind = Store
		return checkStore(words, string(name) == "cas")
	case "ms": // the proxy does not know this command, but data follow it
		r.Kind = Store
	case "delete":
		r.Kind = Change
		if len(words) == 2 && string(words[1]) != "0" { // old clients send a delay of 0
			return 0, errDelete
		}
		if len(words) <= 2 {
			return 0, checkKeys(r.Keys)
		}
	case "incr", "decr":
		r.Kind = Change
		return 0, checkChange(words, errDelta)
	case "touch":
		r.Kind = Change
		return 0, checkChange(words, errExpiry)
	case "version", "quit":
		r.Kind = Version
		if string(name) == "quit" {
			r.Kind = Quit
		}
		if len(words) == 0 && !r.NoReply {
			return 0, ""
		}
	}
	return 0, errUnknown
}

// readGetAndTouch takes the expiry time, which is the first word of rest, out of the keys.
func (r *Request) readGetAndTouch(line, rest []byte) (problem string) {
	expiry, keys := word(rest)
	r.Kind, r.Head = GetAndTouch, line[:len(line)-len(keys)]
	switch {
	case len(r.Keys) < 2:
		return errUnknown
	case !isExpiry(expiry):
		return errExpiry
	case len(r.Head) > keyMax: // each part of the request must have space for keys
		return errLongLine
	}
	r.Keys = append(r.Keys[:0], r.Keys[1:]...)
	return checkKeys(r.Keys)
}

// checkKeys returns the reply to a request without keys or with a wrong one, else "".
func checkKeys(keys [][]byte) (problem string) {
	if len(keys) == 0 {
		return errUnknown
	}
	for _, key := range keys {
		if len(key) > keyMax || bytes.IndexByte(key, 0) >= 0 || bytes.IndexByte(key, '\r') >= 0 {
			return errFormat
		}
	}
	return ""
}

// checkChange looks at KEY NUMBER. The server says whether the number is in its range.
func checkChange(words [][]byte, noNumber string) (problem string) {
	if len(words) != 2 {
		return errUnknown
	}
	if problem = checkKeys(words[:1]); problem != "" {
		return problem
	}
	if _, ok := number(bytes.TrimPrefix(words[1], []byte("-")), math.MaxUint64); !ok {
		return noNumber
	}
	return ""
}

// checkStore looks at KEY FLAGS EXPIRY SIZE, which cas follows by the number of a version, and returns SIZE.
func checkStore(words [][]byte, cas bool) (data int, problem string) {
	count := 4
	if cas {
		count++
	}
	if len(words) != count {
		return 0, errUnknown
	}
	_, flagsOK := number(words[1], math.MaxUint32)
	size, sizeOK := number(words[3], math.MaxInt32)
	_, lastOK := number(words[count-1], math.MaxUint64)
	switch {
	case checkKeys(words[:1]) != "" || !flagsOK || !isExpiry(words[2]) || !sizeOK || !lastOK:
		return 0, errFormat
	case size > dataMax:
		return 0, errTooLarge
	}
	return int(size), ""
}

// isExpiry reports whether a word is a number of 32 bits, which may be negative.
func isExpiry(word []byte) bool {
	_, ok := number(bytes.TrimPrefix(word, []byte("-")), math.MaxInt32)
	return ok
}

// number reads a word of digits whose value is at most limit.
func number(word []byte, limit uint64) (n uint64, ok bool) {
	n, err := strconv.ParseUint(string(word), 10, 64)
	return n, err == nil && n <= limit
}
