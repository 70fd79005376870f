// Package inspect asks one server for its details, as a person, and returns them as tables of harmless text.
//
// Any goroutine may call it. The package only reads, and never shows the value of a setting that is a secret.
package inspect

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kvorum/admin/reach"
	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
	"kvorum/base/quote"
	"kvorum/client"
	"kvorum/resp"
)

const (
	rowsMax      = 1000
	cellBytesMax = 2000
	slowMax      = "128"
)

// Table is a list of facts.
type Table struct {
	Title   string     `json:"title,omitempty"` // heading in the words of the server
	Columns []string   `json:"columns"`         // keys of the dictionaries
	Rows    [][]string `json:"rows"`
}

func (t *Table) add(cells ...string) {
	if len(t.Rows) == rowsMax {
		return
	}
	for i, cell := range cells {
		cells[i] = text.Line(text.Head(cell, cellBytesMax))
	}
	t.Rows = append(t.Rows, cells)
}

// Details returns one part of what a node of an overview tells: info, memory, commands, slow, clients, config or explain; of a proxy
// also backends, latency or hot.
func Details(ctx context.Context, p *survey.Overview, login client.Dialer, address, part string) ([]*Table, error) {
	if p.Node(address) == nil {
		return nil, text.Say("error.node", address)
	}
	c, err := reach.Dial(ctx, address, login)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	switch part {
	case "info":
		return info(c)
	case "memory":
		return memory(c)
	case "commands":
		return commands(c)
	case "backends":
		return backends(ctx, c)
	case "latency":
		return proxyLatency(c)
	case "hot":
		return hotKeys(c)
	case "slow":
		return slowLog(c)
	case "clients":
		return clients(c)
	case "config":
		return config(ctx, c, p, login)
	case "explain":
		return explain(c, p)
	}
	return nil, text.Say("error.unknown", part)
}

func info(c *reach.Conn) (tables []*Table, err error) {
	v, err := c.Do("INFO")
	for title, section := range nodeinfo.Sections(string(v.Str)) {
		t := &Table{Title: text.Line(title), Columns: []string{"column.field", "column.value"}}
		for name, value := range nodeinfo.Fields(section) {
			t.add(name, value)
		}
		tables = append(tables, t)
	}
	return slices.DeleteFunc(tables, func(t *Table) bool { return t.Rows == nil }), err
}

// commands returns the latency of each command, first those that have taken the most time in all.
func commands(c *reach.Conn) ([]*Table, error) {
	replies, err := c.Batch([]string{"INFO", "commandstats"}, []string{"INFO", "latencystats"})
	if err = cmp.Or(err, c.Failed(replies...)); err != nil {
		return nil, err
	}
	stats, latencies := client.ParseInfo(string(replies[0].Str)), client.ParseInfo(string(replies[1].Str))
	usec := func(field string) int64 { return client.Info(client.Pairs(stats[field])).Number("usec") }
	t := &Table{Columns: []string{"column.command", "column.calls", "column.total", "column.mean", "column.p50", "column.p99", "column.p999", "column.failed"}}
	for _, field := range slices.SortedFunc(maps.Keys(stats), func(a, b string) int { return cmp.Or(cmp.Compare(usec(b), usec(a)), cmp.Compare(a, b)) }) {
		name := strings.TrimPrefix(field, "cmdstat_")
		s, l := client.Info(client.Pairs(stats[field])), client.Pairs(latencies["latency_percentiles_usec_"+name])
		t.add(name, s["calls"], s["usec"], s["usec_per_call"], l["p50"], l["p99"], l["p99.9"], strconv.FormatInt(s.Number("failed_calls")+s.Number("rejected_calls"), 10))
	}
	return []*Table{t}, nil
}

func slowLog(c *reach.Conn) ([]*Table, error) {
	v, err := c.Do("SLOWLOG", "GET", slowMax)
	t := &Table{Columns: []string{"column.time", "column.took", "column.request", "column.client"}}
	for _, e := range v.Elems {
		if len(e.Elems) < 6 || isPoll(string(e.Elems[5].Str), e.Elems[3].Elems) {
			continue
		}
		var words []string
		for _, w := range e.Elems[3].Elems {
			word := string(w.Str)
			if word == "" || strings.ContainsAny(word, ` "`) {
				word = string(quote.Append(nil, word))
			}
			words = append(words, word)
		}
		t.add(strconv.FormatInt(e.Elems[1].Int, 10), strconv.FormatInt(e.Elems[2].Int, 10), strings.Join(words, " "), string(e.Elems[4].Str)+" "+string(e.Elems[5].Str))
	}
	return []*Table{t}, err
}

// isPoll reports whether an entry of a slow log is a poll of the dashboard or of kvorum up. Only Redis and Valkey log those.
func isPoll(connName string, words []resp.Value) bool {
	name := ""
	for _, w := range words[:min(len(words), 2)] {
		name += strings.ToLower(string(w.Str))
		if client.IsPoll(connName, name) {
			return true
		}
		name += "|"
	}
	return false
}

// clients returns the clients, first those that use the most memory.
func clients(c *reach.Conn) ([]*Table, error) {
	v, err := c.Do("CLIENT", "LIST")
	if err != nil {
		return nil, err
	}
	type entry struct {
		line   string
		memory int64
	}
	var all []entry // the fields of a line take ten times its memory, so they are not kept
	for line := range strings.Lines(string(v.Str)) {
		all = append(all, entry{line, client.ClientFields(line).Number("tot-mem")})
	}
	slices.SortStableFunc(all, func(a, b entry) int { return cmp.Compare(b.memory, a.memory) })
	t := &Table{Columns: []string{"column.address", "column.name", "column.user", "column.age", "column.idle", "column.memory", "column.last", "column.type", "column.id"}}
	if len(all) > rowsMax {
		t.Title = fmt.Sprintf("CLIENT LIST: %d / %d", rowsMax, len(all))
	}
	for _, e := range all[:min(len(all), rowsMax)] {
		f := client.ClientFields(e.line)
		if f["cmd"] == "NULL" { // the client has sent nothing yet
			f["cmd"] = ""
		}
		t.add(f["addr"], f["name"], f["user"], f["age"], f["idle"], f["tot-mem"], f["cmd"], clientType(f["flags"]), f["id"])
	}
	return []*Table{t}, nil
}

// clientType returns the type of a client with some flags, in the words of CLIENT LIST TYPE; or "monitor".
func clientType(flags string) string {
	for _, t := range [][2]string{{"O", "monitor"}, {"S", "replica"}, {"M", "master"}, {"P", "pubsub"}} {
		if strings.Contains(flags, t[0]) {
			return t[1]
		}
	}
	return "normal"
}

// config returns the settings of a server, first those in which other servers differ from it.
func config(ctx context.Context, c *reach.Conn, p *survey.Overview, login client.Dialer) ([]*Table, error) {
	v, err := c.Do("CONFIG", "GET", "*")
	if err != nil {
		return nil, err
	}
	own := client.Fields(v)
	others := p.Where(func(n *survey.Node) bool { return n.HasData() && n.State == survey.Answers && n.Address != c.Address })
	theirs := make([]map[string]string, len(others))
	reach.Each(len(others), func(i int) {
		v, _ := reach.Once(ctx, others[i].Address, login, "CONFIG", "GET", "*") // a server that does not tell has nothing that differs
		theirs[i] = client.Fields(v)
	})
	differing := &Table{Columns: []string{"column.setting", "column.value", "column.others"}}
	same := &Table{Columns: []string{"column.setting", "column.value"}}
	for _, name := range slices.Sorted(maps.Keys(own)) {
		shown := func(value string) string {
			if reach.Secret(name) && value != "" {
				return "••••••"
			}
			return cmp.Or(value, `""`)
		}
		servers := map[string][]string{} // by value
		for i, settings := range theirs {
			if value, has := settings[name]; has && value != own[name] && !reach.PerServer(name) {
				servers[shown(value)] = append(servers[shown(value)], others[i].Address)
			}
		}
		var parts []string
		for _, value := range slices.Sorted(maps.Keys(servers)) {
			parts = append(parts, value+" ("+strings.Join(servers[value], ", ")+")")
		}
		if parts != nil {
			differing.add(name, shown(own[name]), strings.Join(parts, "; "))
		} else {
			same.add(name, shown(own[name]))
		}
	}
	if differing.Rows == nil {
		return []*Table{same}, nil
	}
	return []*Table{differing, same}, nil
}

// explain returns what a Sentinel says about each of its masters. Sentinels of Redis know only CKQUORUM.
func explain(c *reach.Conn, p *survey.Overview) (tables []*Table, err error) {
	for _, g := range p.Groups {
		if !slices.Contains(g.Sentinels, c.Address) {
			continue
		}
		name, _ := text.Unescape(g.Name) // the survey has escaped the name
		v, err := c.Do("SENTINEL", "EXPLAIN", name)
		if client.IsReply(err, "ERR") {
			v, err = c.Do("SENTINEL", "CKQUORUM", name)
		}
		if err != nil && !client.IsReply(err, "NOQUORUM", "ERR") {
			return nil, err
		}
		t := &Table{Title: g.Name, Columns: []string{"column.says"}}
		for line := range strings.Lines(string(v.Str)) {
			t.add(strings.TrimSpace(line))
		}
		for _, line := range v.Elems {
			t.add(string(line.Str))
		}
		tables = append(tables, t)
	}
	return tables, nil
}
