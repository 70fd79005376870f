package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/logx"
	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
)

// The words for flags in nodes.conf and in CLUSTER NODES, in the order in which they are written.
var flagWords = []struct {
	flag bus.Flags
	word string
}{
	{bus.Myself, "myself"}, {bus.Master, "master"}, {bus.Replica, "slave"}, {bus.MaybeDown, "fail?"}, {bus.Down, "fail"},
	{bus.Handshake, "handshake"}, {bus.NoAddress, "noaddr"}, {bus.NoFailover, "nofailover"},
}

func flagText(flags bus.Flags) string {
	var words []string
	for _, f := range flagWords {
		if flags&f.flag != 0 {
			words = append(words, f.word)
		}
	}
	if words == nil {
		return "noflags"
	}
	return strings.Join(words, ",")
}

// Lines returns the text of nodes.conf. Load reads it.
func (m *Machine) Lines() []byte {
	if m.IsCopy() {
		return m.isolation.file
	}
	b := make([]byte, 0, m.textLen+m.textLen/16)
	for _, n := range m.list {
		if !n.is(bus.Handshake) {
			b = m.appendNode(b, n, nil)
		}
	}
	b = fmt.Appendf(b, "vars currentEpoch %d lastVoteEpoch %d", m.epoch, m.voting.epoch)
	// Redis and Valkey skip variables that they do not know.
	b = fmt.Appendf(b, " nodeTimeout %d longestNodeTimeout %d", m.lease.shortest(m.settings.timeout(), m.now), m.promises.longestFor(m.now-m.health.firstAt))
	if m.data.completeTo != 0 {
		b = fmt.Appendf(b, " dataCompleteTo %d", m.data.completeTo)
	}
	if m.data.lacks.slots != noSlots {
		b = append(b, " lackedSlots "+rangesText(&m.data.lacks.slots)...)
	}
	b = m.appendSiteVars(b)
	b = append(b, '\n')
	m.textLen = len(b)
	return b
}

// NodeLines returns the reply of CLUSTER NODES.
func (m *Machine) NodeLines(now int64, s ServerView, to Viewer) []byte {
	m.observe(now, s)
	b := make([]byte, 0, m.textLen)
	for _, n := range m.list {
		b = m.appendNode(b, n, &to)
	}
	return b
}

// appendNode adds the line of a node for a client or, if to is nil, for nodes.conf, which has more fields.
func (m *Machine) appendNode(b []byte, n *Node, to *Viewer) []byte {
	saved, ip, port := to == nil, n.IP, n.Port
	if !saved {
		p := n.place().For(*to)
		ip, port = p.IP, p.PortFor(to.TLS)
	}
	b = append(append(b, n.ID[:]...), ' ')
	b = append(b, ip...)
	b = strconv.AppendInt(append(b, ':'), int64(port), 10)
	b = strconv.AppendInt(append(b, '@'), int64(n.BusPort), 10)
	if n.Hostname != "" || saved {
		b = append(append(b, ','), n.Hostname...)
	}
	if saved {
		b = fmt.Appendf(b, ",tls-port=%d", n.TLSPort)
		if n.Name != "" {
			b = append(append(b, ",nodename="...), n.Name...)
		}
		b = append(append(b, ",shard-id="...), n.Shard[:]...)
		b = appendClientFields(b, &n.Client)
	}
	master := "-"
	if n.master != nil {
		master = n.master.idText()
	}
	link := "disconnected"
	if n == m.self || n.out != nil && n.out.open {
		link = "connected"
	}
	b = append(append(b, ' '), flagText(n.Flags)...)
	b = append(append(b, ' '), master...)
	b = strconv.AppendInt(append(b, ' '), m.unixMs(n.pingSent), 10)
	b = strconv.AppendInt(append(b, ' '), m.lastHeard(n), 10)
	b = strconv.AppendUint(append(b, ' '), n.leader().ConfigEpoch, 10)
	b = append(append(b, ' '), link...)
	for first := n.slots.Next(0); first < slot.Count; {
		end := n.slots.End(first)
		b = appendSlot(append(b, ' '), uint32(first))
		if end-1 > first {
			b = appendSlot(append(b, '-'), uint32(end-1))
		}
		first = n.slots.Next(end)
	}
	if n == m.self {
		open := maps.Clone(m.slots.importing)
		maps.Copy(open, m.slots.migrating)
		for _, s := range slices.Sorted(maps.Keys(open)) {
			if to := m.slots.migrating[s]; to != nil {
				b = fmt.Appendf(b, " [%d->-%s]", s, to.ID)
			} else {
				b = fmt.Appendf(b, " [%d-<-%s]", s, open[s].ID)
			}
		}
	}
	return append(b, '\n')
}

// appendClientFields adds the fields of nodes.conf that Valkey has for a bus.ClientAddress.
func appendClientFields(b []byte, a *bus.ClientAddress) []byte {
	if a.IPv4 != "" {
		b = append(append(b, ",client-ipv4="...), a.IPv4...)
	}
	if a.IPv6 != "" {
		b = append(append(b, ",client-ipv6="...), a.IPv6...)
	}
	if a.Port != 0 {
		b = fmt.Appendf(b, ",client-tcp-port=%d", a.Port)
	}
	if a.TLSPort != 0 {
		b = fmt.Appendf(b, ",client-tls-port=%d", a.TLSPort)
	}
	if a.Zone != "" {
		b = append(append(b, ",availability-zone="...), a.Zone...)
	}
	return b
}

// appendSlot is strconv.AppendUint for slots, in less than half of the time: nodes may have thousands of ranges.
func appendSlot(b []byte, s uint32) []byte {
	switch {
	case s >= 10000:
		return append(b, byte('0'+s/10000), byte('0'+s/1000%10), byte('0'+s/100%10), byte('0'+s/10%10), byte('0'+s%10))
	case s >= 1000:
		return append(b, byte('0'+s/1000), byte('0'+s/100%10), byte('0'+s/10%10), byte('0'+s%10))
	case s >= 100:
		return append(b, byte('0'+s/100), byte('0'+s/10%10), byte('0'+s%10))
	case s >= 10:
		return append(b, byte('0'+s/10), byte('0'+s%10))
	}
	return append(b, byte('0'+s))
}

// Load reads the text of nodes.conf, which may come from Redis or Valkey, into a new machine. After
// an error the machine cannot be used.
func (m *Machine) Load(text []byte) error {
	m.nodes, m.list, m.self = make(map[bus.ID]*Node), nil, nil
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		err := error(nil)
		if strings.EqualFold(words[0], "vars") {
			err = m.loadVars(words[1:])
		} else {
			err = m.loadNode(words)
		}
		if err != nil {
			return fmt.Errorf("Unrecoverable error: corrupted cluster config file %q: %w", strings.TrimSpace(line), err)
		}
	}
	if m.self == nil {
		return fmt.Errorf("Unrecoverable error: corrupted cluster config file: no line has the flag \"myself\"")
	}
	for _, n := range m.list {
		if n.master != nil && n.Shard != n.master.Shard {
			m.log(logx.LevelNotice, "Node %s has another shard ID than its master, and gets the master's", n.describe())
			n.Shard = n.master.Shard
		}
	}
	m.epoch = m.maxEpoch()
	m.loss.suspected = m.self.votes() // until Adopt says that there are data
	m.site.blank, m.site.reported = true, m.SiteState()
	m.site.outage.restarted = true
	if m.self.votes() {
		m.loss.unconfirmed, m.lease.since = true, forever
	}
	m.log(logx.LevelNotice, "Node configuration loaded, I'm %s", m.self.ID)
	m.loadedAt = m.AddressOf(m.self)
	m.announce()
	m.dirty = true
	return nil
}

func (m *Machine) loadVars(words []string) error {
	if len(words)%2 != 0 {
		return fmt.Errorf("a variable has no value")
	}
	completeTo, timeout, longest := uint64(0), uint64(0), uint64(0)
	for i := 0; i < len(words); i += 2 {
		var to *uint64
		switch {
		case strings.EqualFold(words[i], "currentEpoch"):
			to = &m.epoch
		case strings.EqualFold(words[i], "lastVoteEpoch"):
			to = &m.voting.epoch
		case strings.EqualFold(words[i], "dataCompleteTo"):
			to = &completeTo
		case strings.EqualFold(words[i], "nodeTimeout"):
			to = &timeout
		case strings.EqualFold(words[i], "longestNodeTimeout"):
			to = &longest
		case strings.EqualFold(words[i], "lackedSlots"):
			for part := range strings.SplitSeq(words[i+1], ",") {
				first, last, ok := parseSlots(part)
				if !ok {
					return fmt.Errorf("%q names no slots", part)
				}
				for s := first; s <= last; s++ {
					m.data.lacks.slots.Add(s)
				}
			}
			continue
		default:
			known, err := m.loadSiteVar(words[i], words[i+1])
			if err != nil {
				return fmt.Errorf("%s: %w", words[i], err)
			}
			if !known {
				m.log(logx.LevelNotice, "Skipping unknown cluster config variable '%s'", words[i])
			}
			continue
		}
		value, err := strconv.ParseUint(words[i+1], 10, 64)
		if err != nil {
			return fmt.Errorf("%s is not a number", words[i])
		}
		*to = value
	}
	m.data.completeTo = int64(completeTo)
	m.promises.former = max(m.promises.former, int64(min(longest, timeoutMax)))
	if timeout != 0 {
		m.lease.raise(int64(min(timeout, timeoutMax)), m.settings.timeout(), m.now)
	}
	return nil
}

// nodeFields is the number of words of a node's line before its slots.
const nodeFields = 8

// named returns the node with an ID, which a line may name before the node's own line comes.
func (m *Machine) named(text string) (*Node, error) {
	id, ok := bus.ParseID(text)
	if !ok {
		return nil, fmt.Errorf("%q is not the ID of a node", text)
	}
	if n := m.nodes[id]; n != nil {
		return n, nil
	}
	return m.newNode(id, 0), nil
}

func (m *Machine) loadNode(words []string) error {
	if len(words) < nodeFields {
		return fmt.Errorf("the line of a node has %d fields at least", nodeFields)
	}
	n, err := m.named(words[0])
	if err != nil {
		return err
	}
	if err := m.loadAddress(n, words[1]); err != nil {
		return err
	}
	if err := m.loadFlags(n, words[2]); err != nil {
		return err
	}
	if words[3] != "-" {
		master, err := m.named(words[3])
		if err != nil {
			return err
		}
		m.join(n, master)
	}
	if words[4] != "0" {
		n.pingSent = m.now
	}
	if n.heardUnixMs, err = strconv.ParseInt(words[5], 10, 64); err != nil {
		return fmt.Errorf("the time %q is not a number", words[5])
	}
	epoch, err := strconv.ParseUint(words[6], 10, 64)
	if err != nil {
		return fmt.Errorf("the epoch %q is not a number", words[6])
	}
	if n.master == nil {
		n.ConfigEpoch = epoch // replicas show the epoch of their master
	}
	for _, word := range words[nodeFields:] {
		if err := m.loadSlots(n, word); err != nil {
			return err
		}
	}
	return nil
}

// loadAddress reads IP:PORT@BUSPORT,HOSTNAME,FIELD=VALUE,... Old versions wrote only IP:PORT.
func (m *Machine) loadAddress(n *Node, text string) error {
	parts := strings.Split(text, ",")
	colon := strings.LastIndexByte(parts[0], ':')
	if colon < 0 {
		return fmt.Errorf("the address %q has no port", parts[0])
	}
	port, busPort, hasBus := strings.Cut(parts[0][colon+1:], "@")
	first, err := strconv.Atoi(port)
	if err == nil && hasBus {
		n.BusPort, err = strconv.Atoi(busPort)
	}
	if err != nil {
		return fmt.Errorf("the address %q has no valid port", parts[0])
	}
	n.IP = parts[0][:colon]
	if !hasBus {
		n.BusPort = first + BusOffset
	}
	if len(parts) > 1 {
		n.Hostname = parts[1]
	}
	hasTCP, hasTLS := false, false
	for _, field := range parts[min(len(parts), 2):] {
		name, value, ok := strings.Cut(field, "=")
		switch {
		case !ok:
			return fmt.Errorf("the field %q has no value", field)
		case name == "shard-id":
			if n.Shard, ok = bus.ParseID(value); !ok {
				return fmt.Errorf("%q is not the ID of a shard", value)
			}
		case name == "nodename":
			n.Name = value
		case name == "client-ipv4":
			n.Client.IPv4 = value
		case name == "client-ipv6":
			n.Client.IPv6 = value
		case name == "availability-zone":
			n.Client.Zone = value
		case name == "client-tcp-port":
			n.Client.Port, err = strconv.Atoi(value)
		case name == "client-tls-port":
			n.Client.TLSPort, err = strconv.Atoi(value)
		case name == "tcp-port":
			n.Port, err = strconv.Atoi(value)
			hasTCP = true
		case name == "tls-port":
			n.TLSPort, err = strconv.Atoi(value)
			hasTLS = true
		default: // a newer version has written it
			m.log(logx.LevelNotice, "Skipping unknown field '%s' of node %s", name, n.ID)
		}
		if err != nil {
			return fmt.Errorf("the port %q is not a number", value)
		}
	}
	if hasTCP || !hasTLS && m.settings.TLS {
		n.TLSPort = first
	} else {
		n.Port = first
	}
	return nil
}

func (m *Machine) loadFlags(n *Node, text string) error {
	for word := range strings.SplitSeq(text, ",") {
		if word == "noflags" {
			continue
		}
		known := false
		for _, f := range flagWords {
			if strings.EqualFold(word, f.word) {
				n.Flags |= f.flag
				known = true
			}
		}
		if !known {
			return fmt.Errorf("unknown flag %q", word)
		}
	}
	if n.is(bus.Down) {
		n.failedAt = m.now
	}
	if n.is(bus.Myself) {
		if m.self != nil {
			return fmt.Errorf("two lines have the flag \"myself\"")
		}
		m.self = n
	}
	return nil
}

// loadSlots reads 5, 0-100, [93->-ID] for a slot that moves away or [77-<-ID] for one that comes.
func (m *Machine) loadSlots(n *Node, word string) error {
	wrong := func() error { return fmt.Errorf("%q names no slots", word) }
	if open, ok := strings.CutPrefix(word, "["); ok {
		number, rest, _ := strings.Cut(open, "-")
		s, err := strconv.Atoi(number)
		if err != nil || s < 0 || s >= slot.Count || len(rest) < 3 || !strings.HasSuffix(rest, "]") {
			return wrong()
		}
		other, err := m.named(rest[2 : len(rest)-1])
		if err != nil {
			return err
		}
		if rest[0] == '>' {
			m.slots.migrating[s] = other
		} else {
			m.slots.importing[s] = other
		}
		return nil
	}
	first, last, ok := parseSlots(word)
	if !ok {
		return wrong()
	}
	for s := first; s <= last; s++ {
		if m.slots.owner[s] == nil {
			m.assign(s, n)
		}
	}
	return nil
}

// parseSlots reads 5 or 0-100.
func parseSlots(word string) (first, last int, ok bool) {
	from, to, isRange := strings.Cut(word, "-")
	if !isRange {
		to = from
	}
	first, err := strconv.Atoi(from)
	last, err2 := strconv.Atoi(to)
	return first, last, err == nil && err2 == nil && first >= 0 && last < slot.Count
}
