package keys

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"strconv"

	"kvorum/programs/dashboard/reach"
	"kvorum/programs/dashboard/text"
	"kvorum/resp"
)

const (
	pageElements    = 100
	pieceBytes      = 64 << 10 // the page shows a long string in pieces of this size
	elementBytesMax = 16 << 10 // the page shows only so many of the first bytes of an element
	wholeBytesMax   = 4 << 20  // a string up to this size is read whole, to be made readable
)

// Place names a key.
type Place struct {
	Key   string `json:"key"` // name of the key, escaped
	Group string `json:"group"`
}

// Datum is a string of bytes as the page shows it.
type Datum struct {
	Text     string `json:"text"`
	Escaped  bool   `json:"escaped,omitempty"` // Text is in the form of text.Escape; otherwise it is the bytes themselves
	Size     int    `json:"size"`
	Cut      bool   `json:"cut,omitempty"` // Text is only the beginning
	Digest   string `json:"digest"`
	Format   string `json:"format,omitempty"` // how Readable was made, such as "gzip, JSON"
	Readable string `json:"readable,omitempty"`
}

// Element is a part of a value.
type Element struct {
	// Name is the index in a list, the field of a hash, the ID in a stream, or the offset in a string. Sets have none.
	Name  *Datum `json:"name,omitempty"`
	Value Datum  `json:"value"` // value of the element; the member in sets and sorted sets
	Score string `json:"score,omitempty"`
}

// Page is a part of a value, with what is known about its key.
type Page struct {
	Node     string    `json:"node"`
	Type     string    `json:"type"`
	TTLMs    int64     `json:"ttl"`    // time to live; -1 without a due time
	Length   int64     `json:"length"` // bytes of a string, else elements
	Memory   int64     `json:"memory"` // bytes of memory; 0 if the person may not ask
	Elements []Element `json:"elements"`
	Next     string    `json:"next"` // where the next page begins; "" if there is none
}

func digestOf(raw []byte) string {
	sum := sha256.Sum256(raw)
	return hex.EncodeToString(sum[:12])
}

// plainDatum returns bytes without a readable form.
func plainDatum(raw []byte, most int) Datum {
	head := text.Head(string(raw), most)
	d := Datum{Text: head, Size: len(raw), Cut: len(head) < len(raw), Digest: digestOf(raw)}
	if text.Lines(head) != head {
		d.Text, d.Escaped = text.Escape(head), true
	}
	return d
}

func elementDatum(raw []byte) Datum {
	d := plainDatum(raw, elementBytesMax)
	d.Format, d.Readable = readable(raw, 2*elementBytesMax)
	return d
}

func nameDatum(name string) *Datum {
	d := plainDatum([]byte(name), elementBytesMax)
	return &d
}

// keyConn sends commands about one key.
type keyConn struct {
	*reach.Conn
	key    string
	asking bool
}

// send sends a command whose words are all given.
func (c keyConn) send(words ...string) (resp.Value, error) {
	if c.asking {
		if _, err := c.Do("ASKING"); err != nil {
			return resp.Value{}, err
		}
	}
	return c.Do(words...)
}

// about sends a command whose first argument is the key.
func (c keyConn) about(command string, rest ...string) (resp.Value, error) {
	return c.send(append([]string{command, c.key}, rest...)...)
}

func (s Store) withKey(ctx context.Context, p Place, work func(c keyConn) error) error {
	key, err := text.Unescape(p.Key)
	if err != nil {
		return err
	}
	address, err := s.place(key, p.Group)
	if err != nil {
		return err
	}
	return s.at(ctx, address, func(c *reach.Conn, asking bool) error { return work(keyConn{c, key, asking}) })
}

// Read returns the page of a value that begins at from, which is "" for the first one. match is a pattern for the fields of a
// hash and the members of a set or sorted set.
func (s Store) Read(ctx context.Context, p Place, from, match string) (page *Page, err error) {
	err = s.withKey(ctx, p, func(c keyConn) error {
		v, err := c.about("TYPE")
		if err != nil {
			return err
		}
		page = &Page{Node: c.Address, Type: text.Line(string(v.Str))}
		if page.Type == "none" {
			return text.Say("error.gone")
		}
		if v, err = c.about("PTTL"); err != nil {
			return err
		}
		page.TTLMs = v.Int
		if v, err = c.send("MEMORY", "USAGE", c.key); err != nil && !reach.Refused(err) {
			return err
		}
		page.Memory = v.Int
		length := map[string]string{"string": "STRLEN", "list": "LLEN", "hash": "HLEN", "set": "SCARD", "zset": "ZCARD", "stream": "XLEN"}[page.Type]
		if length == "" {
			return nil // the type of a module: its due time can be changed, and the key deleted
		}
		if v, err = c.about(length); err != nil {
			return err
		}
		page.Length = v.Int
		return page.read(c, from, match)
	})
	return page, err
}

func (p *Page) read(c keyConn, from, match string) error {
	switch {
	case p.Type == "stream":
		return p.readStream(c, from)
	case p.Type == "hash", p.Type == "set", p.Type == "zset" && match != "":
		return p.readByScan(c, cmp.Or(from, "0"), match)
	}
	first, err := strconv.ParseInt(cmp.Or(from, "0"), 10, 64)
	if err != nil || first < 0 {
		return text.Say("error.number", from)
	}
	if p.Type == "string" {
		return p.readString(c, first)
	}
	if first+pageElements < p.Length {
		p.Next = strconv.FormatInt(first+pageElements, 10)
	}
	start, stop := strconv.FormatInt(first, 10), strconv.FormatInt(first+pageElements-1, 10)
	if p.Type == "zset" {
		v, err := c.about("ZRANGE", start, stop, "WITHSCORES")
		p.addPairs(v.Elems)
		return err
	}
	v, err := c.about("LRANGE", start, stop)
	for i, e := range v.Elems {
		p.Elements = append(p.Elements, Element{Name: nameDatum(strconv.FormatInt(first+int64(i), 10)), Value: elementDatum(e.Str)})
	}
	return err
}

func (p *Page) readString(c keyConn, first int64) error {
	count := int64(pieceBytes)
	whole := first == 0 && p.Length <= wholeBytesMax
	if whole {
		count = wholeBytesMax
	}
	v, err := c.about("GETRANGE", strconv.FormatInt(first, 10), strconv.FormatInt(first+count-1, 10))
	if err != nil {
		return err
	}
	piece := v.Str
	if first+pieceBytes < p.Length {
		piece = []byte(text.Head(string(v.Str), pieceBytes-1))
		p.Next = strconv.FormatInt(first+int64(len(piece)), 10)
	}
	e := Element{Name: nameDatum(strconv.FormatInt(first, 10)), Value: plainDatum(piece, pieceBytes)}
	if whole {
		e.Value.Format, e.Value.Readable = readable(v.Str, wholeBytesMax/4)
	}
	p.Elements = append(p.Elements, e)
	return nil
}

// scansMax bounds the search for elements that match within one page.
const scansMax = 500

func (p *Page) readByScan(c keyConn, cursor, match string) error {
	command := map[string]string{"hash": "HSCAN", "set": "SSCAN", "zset": "ZSCAN"}[p.Type]
	for range scansMax {
		v, err := c.about(command, cursor, "COUNT", strconv.Itoa(pageElements), "MATCH", patternOf(match))
		if err != nil || len(v.Elems) < 2 {
			return err
		}
		if p.Type == "set" {
			for _, e := range v.Elems[1].Elems {
				p.Elements = append(p.Elements, Element{Value: elementDatum(e.Str)})
			}
		} else {
			p.addPairs(v.Elems[1].Elems)
		}
		if cursor = string(v.Elems[0].Str); cursor == "0" {
			return nil
		}
		if len(p.Elements) >= pageElements/2 {
			break
		}
	}
	p.Next = cursor
	return nil
}

// addPairs adds fields with their values, or members with their scores.
func (p *Page) addPairs(pairs []resp.Value) {
	for ; len(pairs) >= 2; pairs = pairs[2:] {
		if p.Type == "hash" {
			p.Elements = append(p.Elements, Element{Name: nameDatum(string(pairs[0].Str)), Value: elementDatum(pairs[1].Str)})
		} else {
			p.Elements = append(p.Elements, Element{Value: elementDatum(pairs[0].Str), Score: text.Line(string(pairs[1].Str))})
		}
	}
}

// readStream shows the newest entries first, each as one line for a field.
func (p *Page) readStream(c keyConn, from string) error {
	v, err := c.about("XREVRANGE", cmp.Or(from, "+"), "-", "COUNT", strconv.Itoa(pageElements+1))
	for i, entry := range v.Elems {
		if len(entry.Elems) < 2 {
			continue
		}
		id := string(entry.Elems[0].Str)
		if i == pageElements {
			p.Next = id
			break
		}
		var lines []byte
		for pairs := entry.Elems[1].Elems; len(pairs) >= 2; pairs = pairs[2:] {
			value := elementDatum(pairs[1].Str)
			lines = append(lines, text.Line(string(pairs[0].Str))+": "+cmp.Or(value.Readable, value.Text)+"\n"...)
		}
		p.Elements = append(p.Elements, Element{Name: nameDatum(id), Value: plainDatum(lines, elementBytesMax)})
	}
	return err
}
