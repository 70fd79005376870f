package keys

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"kvorum/admin/reach"
	"kvorum/admin/text"
	"kvorum/client"
	"kvorum/resp"
)

const (
	pageElements    = 100
	pieceBytes      = 64 << 10 // the page shows a long string in pieces of this size
	elementBytesMax = 16 << 10 // the page shows only so many of the first bytes of an element
	wholeBytesMax   = 4 << 20  // a string up to this size is read whole, to be made readable

	readableBytesMax = 4 << 20 // readable forms of all elements of a page: a small element may unpack to a large one
)

// pageBudget is the memory for the reply with a page of elements.
var pageBudget = reach.Budget{Total: 24 << 20, Head: elementBytesMax + utf8.UTFMax, Whole: 2 * wholeBytesMax}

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
	// Position is the longitude and latitude that Score stands for, if it can be a geohash. Nothing tells a geo index from another sorted set.
	Position *[2]float64 `json:"position,omitempty"`
	TTLMs    int64       `json:"ttl,omitempty"` // TTL of a hash field; 0 without one
}

// Page is a part of a value, with what is known about its key.
type Page struct {
	Node     string    `json:"node"`
	Type     string    `json:"type"`
	TTLMs    int64     `json:"ttl"`    // time to live; -1 without a TTL
	Length   int64     `json:"length"` // bytes of a string or of a JSON document, else elements
	Elements []Element `json:"elements"`
	Next     string    `json:"next"` // where the next page begins; "" if there is none
	Usage

	FieldTTLs   string          `json:"fieldTTLs,omitempty"`   // of a hash: "shown", "denied" by an ACL, or "" if the server has no TTLs on fields
	Cardinality *uint64         `json:"cardinality,omitempty"` // estimate of a string that is a HyperLogLog
	Groups      []ConsumerGroup `json:"groups,omitempty"`      // of a stream

	readableBytes int
}

// plainDatum returns a string of a reply without a readable form.
func plainDatum(v *resp.Value, limit int) Datum {
	head := text.Head(string(v.Str[:min(len(v.Str), limit+utf8.UTFMax)]), limit)
	d := Datum{Text: head, Size: reach.Size(v), Cut: len(head) < reach.Size(v), Digest: reach.Digest(v)}
	if text.Lines(head) != head {
		d.Text, d.Escaped = text.Escape(head), true
	}
	return d
}

// elementDatum returns an element, with its readable form if the element was read whole and the page has room for it.
func (p *Page) elementDatum(v *resp.Value) Datum {
	d := plainDatum(v, elementBytesMax)
	if len(v.Str) == d.Size && p.readableBytes < readableBytesMax {
		d.Format, d.Readable = readable(v.Str, 2*elementBytesMax)
		p.readableBytes += len(d.Readable)
	}
	return d
}

func nameDatum(v *resp.Value) *Datum {
	d := plainDatum(v, elementBytesMax)
	return &d
}

func numberDatum(n int64) *Datum { return nameDatum(&resp.Value{Str: strconv.AppendInt(nil, n, 10)}) }

// keyConn sends commands about one key.
type keyConn struct {
	*reach.Conn
	key    string
	asking bool
}

// send sends a command whose words are all given.
func (c keyConn) send(words ...string) (resp.Value, error) {
	if err := c.ask(); err != nil {
		return resp.Value{}, err
	}
	return c.Do(words...)
}

// skim is send for a reply that may be of any size.
func (c keyConn) skim(b reach.Budget, words ...string) (resp.Value, error) {
	if err := c.ask(); err != nil {
		return resp.Value{}, err
	}
	return c.Skim(b, words...)
}

// ask sends ASKING if the next command needs it.
func (c keyConn) ask() (err error) {
	if c.asking {
		_, err = c.Do("ASKING")
	}
	return err
}

// elements is about for a reply with elements of the value.
func (c keyConn) elements(command string, rest ...string) (resp.Value, error) {
	return c.skim(pageBudget, append([]string{command, c.key}, rest...)...)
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
		if v, err = c.send(usageCommand(c.key)...); err != nil && !client.IsReply(err) {
			return err
		}
		page.Usage = Usage{Memory: v.Int, Estimated: isSampled(page.Type, 0)}
		t, known := client.KeyTypeOf(page.Type)
		if !known {
			return nil // the type of a module: its TTL can be changed, and the key deleted
		}
		if t.Sketch {
			return page.readStats(c, t)
		}
		if v, err = c.send(t.LengthFor(c.key)...); err != nil {
			return err
		}
		page.Length, page.Estimated = v.Int, isSampled(page.Type, v.Int)
		if err := page.read(c, from, match); err != nil {
			return err
		}
		return page.readFieldTTLs(c)
	})
	if err == nil && page.Type == "stream" {
		err = s.withKey(ctx, p, page.readGroups) // on a new connection, because a huge entry closes the first one
	}
	return page, err
}

// readStats reads the parameters and counts of a probabilistic value, as elements.
func (p *Page) readStats(c keyConn, t client.KeyType) error {
	v, err := c.send(t.Sample.For(c.key)...)
	for i := 0; i+1 < len(v.Elems); i += 2 {
		stat := v.Elems[i+1]
		if stat.Type == ':' {
			stat = resp.Value{Str: strconv.AppendInt(nil, stat.Int, 10)}
		}
		p.Elements = append(p.Elements, Element{Name: nameDatum(&v.Elems[i]), Value: plainDatum(&stat, elementBytesMax)})
	}
	return err
}

func (p *Page) read(c keyConn, from, match string) error {
	switch {
	case p.Type == client.JSONType:
		return p.readJSON(c)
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
		v, err := c.elements("ZRANGE", start, stop, "WITHSCORES")
		p.addPairs(v.Elems)
		return err
	}
	if p.Type != "list" {
		return text.Say("error.unknown", p.Type)
	}
	v, err := c.elements("LRANGE", start, stop)
	for i, e := range v.Elems {
		p.Elements = append(p.Elements, Element{Name: numberDatum(first + int64(i)), Value: p.elementDatum(&e)})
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
	e := Element{Name: numberDatum(first), Value: plainDatum(&resp.Value{Str: piece}, pieceBytes)}
	if whole {
		e.Value.Format, e.Value.Readable = readable(v.Str, wholeBytesMax/4)
		p.Cardinality = cardinality(v.Str)
	}
	p.Elements = append(p.Elements, e)
	return nil
}

// readJSON shows a document as one element. Of a long one it shows the beginning.
func (p *Page) readJSON(c keyConn) error {
	v, err := c.elements("JSON.GET")
	if err != nil {
		return err
	}
	d := plainDatum(&v, pieceBytes)
	if len(v.Str) == d.Size {
		d.Format, d.Readable = readable(v.Str, wholeBytesMax/4)
	}
	p.Length, p.Elements = int64(d.Size), []Element{{Value: d}}
	return nil
}

// scansMax bounds the search for elements that match within one page.
const scansMax = 500

func (p *Page) readByScan(c keyConn, cursor, match string) error {
	t, _ := client.KeyTypeOf(p.Type)
	for range scansMax {
		v, err := c.elements(t.Scan, cursor, "COUNT", strconv.Itoa(pageElements), "MATCH", patternOf(match).glob)
		if err != nil || len(v.Elems) < 2 {
			return err
		}
		if !t.Pairs {
			for _, e := range v.Elems[1].Elems {
				p.Elements = append(p.Elements, Element{Value: p.elementDatum(&e)})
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
			p.Elements = append(p.Elements, Element{Name: nameDatum(&pairs[0]), Value: p.elementDatum(&pairs[1])})
		} else {
			score := string(pairs[1].Str)
			p.Elements = append(p.Elements, Element{Value: p.elementDatum(&pairs[0]), Score: text.Line(score), Position: position(score)})
		}
	}
}

// readStream shows the newest entries first, each as one line for a field.
func (p *Page) readStream(c keyConn, from string) error {
	v, err := c.elements("XREVRANGE", cmp.Or(from, "+"), "-", "COUNT", strconv.Itoa(pageElements+1))
	entries := slices.DeleteFunc(v.Elems, func(entry resp.Value) bool { return len(entry.Elems) == 0 })
	if errors.Is(err, reach.ErrTooLarge) && len(entries) > 0 {
		// The last entry is incomplete. It begins the next page, unless it is too large for a page of its own.
		err = nil
		p.Next = "(" + string(entries[0].Elems[0].Str)
	}
	if last := len(entries) - 1; last == pageElements || last > 0 && p.Next != "" {
		p.Next, entries = string(entries[last].Elems[0].Str), entries[:last]
	}
	for _, entry := range entries {
		if len(entry.Elems) < 2 {
			continue
		}
		p.Elements = append(p.Elements, Element{Name: nameDatum(&entry.Elems[0]), Value: p.entryDatum(entry.Elems[1].Elems)})
	}
	return err
}

// entryDatum returns the fields of a stream entry as lines. It has a readable form if one of its values has.
func (p *Page) entryDatum(pairs []resp.Value) Datum {
	var raw, decoded []byte
	var formats []string
	for ; len(pairs) >= 2 && len(raw) <= elementBytesMax; pairs = pairs[2:] {
		field, value := text.Line(text.Head(string(pairs[0].Str), elementBytesMax))+": ", p.elementDatum(&pairs[1])
		raw = append(raw, field+value.Text+"\n"...)
		decoded = append(decoded, field+cmp.Or(value.Readable, value.Text)+"\n"...)
		if value.Format != "" && !slices.Contains(formats, value.Format) {
			formats = append(formats, value.Format)
		}
	}
	d := plainDatum(&resp.Value{Str: raw}, elementBytesMax)
	if formats != nil {
		d.Format, d.Readable = strings.Join(formats, " / "), text.Head(string(decoded), 2*elementBytesMax)
		if d.Cut || len(d.Readable) < len(decoded) {
			d.Readable += "\n…"
		}
	}
	return d
}
