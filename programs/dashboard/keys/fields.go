package keys

import (
	"strconv"

	"kvorum/admin/text"
	"kvorum/client"
)

// TTLs of hash fields. Servers before Redis 7.4 and Valkey 9 have none, and answer the commands about them with ERR.

// readFieldTTLs adds the TTLs to the fields of a page of a hash.
func (p *Page) readFieldTTLs(c keyConn) error {
	if p.Type != "hash" {
		return nil
	}
	var names []string
	var elements []*Element
	for i := range p.Elements {
		if name, err := p.Elements[i].Name.bytes(); err == nil { // a name that is cut cannot be asked about
			names, elements = append(names, name), append(elements, &p.Elements[i])
		}
	}
	if len(names) == 0 {
		return nil
	}
	v, err := c.about("HPTTL", append([]string{"FIELDS", strconv.Itoa(len(names))}, names...)...)
	switch {
	case client.IsReply(err, "NOPERM"):
		p.FieldTTLs = "denied"
	case client.IsReply(err, "ERR"):
	case err != nil:
		return err
	default:
		p.FieldTTLs = "shown"
		for i, ttl := range v.Elems[:min(len(v.Elems), len(elements))] {
			elements[i].TTLMs = max(ttl.Int, 0)
		}
	}
	return nil
}

// setField overwrites a field and keeps its TTL, which HSET alone would remove. The page warns a person who may not read the TTL.
func (e *edit) setField() error {
	return e.transact(func() ([][]string, error) {
		// The TTL is read first: a field that has expired by then fails the check below.
		v, err := e.about("HPTTL", "FIELDS", "1", e.name)
		if err != nil && !client.IsReply(err, "ERR", "NOPERM") {
			return nil, err
		}
		writes := [][]string{{"HSET", e.key, e.name, e.value}}
		if len(v.Elems) == 1 && v.Elems[0].Int >= 0 {
			writes = append(writes, []string{"HPEXPIRE", e.key, strconv.FormatInt(v.Elems[0].Int, 10), "FIELDS", "1", e.name})
		}
		return writes, e.unchanged("HGET", e.name)()
	})
}

// expireField sets or removes the TTL of a field.
func (e *edit) expireField() error {
	words := []string{"HPERSIST", e.key, "FIELDS", "1", e.name}
	if e.TTL != "" {
		if err := e.checkTTL(); err != nil {
			return err
		}
		words = []string{"HEXPIRE", e.key, e.TTL, "FIELDS", "1", e.name}
	}
	const noSuchField = -2
	v, err := e.send(words...)
	if err == nil && (len(v.Elems) == 0 || v.Elems[0].Int == noSuchField) {
		return text.Say("error.changed")
	}
	return err
}
