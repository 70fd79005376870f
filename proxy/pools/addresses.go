package pools

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"kvorum/proxy/place"
)

// addSentinels reads addresses HOST:PORT that are separated by spaces or commas.
func (p *Pool) addSentinels(v string) string {
	words := strings.FieldsFunc(v, func(c rune) bool { return c == ',' || unicode.IsSpace(c) })
	if len(words) == 0 {
		return fmt.Sprintf("%q has no address: write HOST:PORT, like 127.0.0.1:26379", v)
	}
	for _, word := range words {
		host, n, ok := hostAndPort(word)
		if !ok {
			return fmt.Sprintf("%q must be HOST:PORT with a port from 1 to 65535, like 127.0.0.1:26379, without a weight or a name", word)
		}
		if strings.Contains(host, ":") {
			host = "[" + host + "]"
		}
		address := host + ":" + strconv.Itoa(n)
		if slices.Contains(p.Sentinels, address) {
			return fmt.Sprintf("%s is there twice: remove one of them", word)
		}
		p.Sentinels = append(p.Sentinels, address)
	}
	return ""
}

func (p *Pool) addMovesTo(v string) string {
	nodes, problem := Nodes(v)
	p.MovesTo = append(p.MovesTo, nodes...)
	return problem
}

// Nodes reads addresses HOST:PORT of nodes of a cluster that are separated by spaces or commas. problem is "" if nothing is wrong.
func Nodes(v string) (nodes []place.Server, problem string) {
	for word := range strings.FieldsFuncSeq(v, func(c rune) bool { return c == ',' || unicode.IsSpace(c) }) {
		s, ok := node(word)
		if !ok || s.Port == 0 {
			return nil, fmt.Sprintf("%q must be HOST:PORT of a node of the cluster, like 127.0.0.1:7000, without a weight or a name", word)
		}
		nodes = append(nodes, s)
	}
	if nodes == nil {
		return nil, fmt.Sprintf("%q has no address: write HOST:PORT of a node of the cluster, like 127.0.0.1:7000", v)
	}
	return nodes, ""
}

// addNode reads a server of a cluster: HOST:PORT or /PATH, which may have the weight 1 and a name as other servers do.
func (p *Pool) addNode(v string) string {
	address, name, _ := strings.Cut(v, " ")
	s, ok := node(address)
	// An IPv6 address without brackets may fit both forms. Then :1 at its end is the weight.
	if colon := strings.LastIndexByte(address, ':'); colon > 0 {
		weighted, fits := node(address[:colon])
		switch weight := address[colon+1:]; {
		case fits && weight == "1":
			s, ok = weighted, true
		case fits && !ok:
			return fmt.Sprintf("the weight %q of %q has no meaning in a cluster, which places its keys by slots: remove it", weight, v)
		}
	}
	if !ok || strings.ContainsAny(name, " :") {
		return fmt.Sprintf("%q must be one HOST:PORT with a port from 1 to 65535, like 127.0.0.1:7000, or the path of a Unix socket", v)
	}
	s.Name = cmp.Or(name, s.Name)
	p.Servers = append(p.Servers, s)
	return ""
}

// node returns the server at HOST:PORT or /PATH.
func node(address string) (s place.Server, ok bool) {
	if strings.HasPrefix(address, "/") {
		return place.Server{Name: place.DefaultName(address, ""), Host: address, Weight: 1}, !strings.Contains(address, ":")
	}
	host, n, ok := hostAndPort(address)
	return place.Server{Name: place.DefaultName(host, strconv.Itoa(n)), Host: host, Port: n, Weight: 1}, ok
}

// hostAndPort reads HOST:PORT. An IPv6 address may be in brackets, which host does not have.
func hostAndPort(address string) (host string, n int, ok bool) {
	colon := strings.LastIndexByte(address, ':')
	if colon < 1 {
		return "", 0, false
	}
	host = address[:colon]
	if n, ok = port(address[colon+1:]); !ok {
		return "", 0, false
	}
	if !strings.Contains(host, ":") {
		foreign := func(c rune) bool {
			return !unicode.IsLetter(c) && !unicode.IsDigit(c) && !strings.ContainsRune(".-_", c)
		}
		return host, n, !strings.ContainsFunc(host, foreign)
	}
	if host[0] == '[' && host[len(host)-1] == ']' {
		host = host[1 : len(host)-1]
	}
	_, err := netip.ParseAddr(host)
	return host, n, err == nil
}
