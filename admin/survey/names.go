package survey

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"kvorum/admin/reach"
	"kvorum/admin/text"
)

// A cluster lists its nodes by IP address, and the survey watches them there. Operators know the host names that the nodes announce.

// Name returns the address of a node as its operator would write it.
func (n *Node) Name() string { return cmp.Or(n.Announced, n.Address) }

// nameHosts sets the host of each node. A name that several nodes announce, such as that of a load balancer, names none.
func (p *Overview) nameHosts() {
	claims := map[string]int{}
	for _, n := range p.Nodes {
		claims[n.Name()]++
	}
	for _, n := range p.Nodes {
		if claims[n.Announced] > 1 {
			n.Announced = ""
		}
		host, _ := reach.Split(n.Name())
		n.Host, n.Zone = text.Line(cmp.Or(n.Status.PhysicalHost, host)), text.Line(n.Status.Zone)
	}
}

var ipAndPort = regexp.MustCompile(`(\d+\.\d+\.\d+\.\d+|\[[0-9a-f:.]+\]):\d+`)

// Named returns a text with the Name of each node in place of its address.
func (p *Overview) Named(s string) string {
	return ipAndPort.ReplaceAllStringFunc(s, func(address string) string {
		if n := p.Node(address); n != nil {
			return n.Name()
		}
		return address
	})
}

func (p *Overview) namedPhrase(says text.Phrase) text.Phrase {
	named := text.Phrase{Key: says.Key}
	for _, arg := range says.Args {
		named.Args = append(named.Args, p.Named(arg))
	}
	return named
}

// listedMax is how many names a sentence lists.
const listedMax = 9

// list joins distinct names for a sentence.
func list(names []string) string {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if more := len(names) - listedMax; more > 0 {
		names = append(names[:listedMax], fmt.Sprintf("… (+%d)", more))
	}
	return strings.Join(names, ", ")
}

func hostsOf(nodes []*Node) string {
	var hosts []string
	for _, n := range nodes {
		hosts = append(hosts, n.Host)
	}
	return list(hosts)
}
