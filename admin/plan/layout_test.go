package plan

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvorum/rules/placement"
)

// emptyNodes returns a node for each HOST or HOST/ZONE.
func emptyNodes(sites []string) (c placement.Cluster) {
	for i, site := range sites {
		host, zone, _ := strings.Cut(site, "/")
		c = append(c, placement.Node{ID: fmt.Sprint(i), Host: host, Zone: zone})
	}
	return c
}

// eachOrder calls f with each distinct order of the words, after the prefix.
func eachOrder(prefix, words []string, f func([]string)) {
	if len(words) == 0 {
		f(prefix)
	}
	for i, word := range words {
		if slices.Index(words, word) == i {
			eachOrder(append(slices.Clone(prefix), word), slices.Concat(words[:i], words[i+1:]), f)
		}
	}
}

func TestNewClusterIsSafeInEveryOrder(t *testing.T) {
	for sites, replicas := range map[string]int{"a/A b/A c/B d/B e/C f/C": 1, "a a b b c c": 1, "a a a b b b c c c": 2, "a a a b b c": 1, "a a b b c c d d": 1} {
		eachOrder(nil, strings.Fields(sites), func(order []string) {
			nodes := emptyNodes(order)
			for i := range nodes {
				nodes[i].Member, nodes[i].Group = true, placement.Group{Size: 1, Needed: replicas - 1}
			}
			l := New(nodes, replicas)
			if score, verdict := l.Spread(), l.Planned().Verdict(nodes.Level()); score > 0 || !verdict.Survives() {
				t.Fatalf("%v: score %d, %v", order, score, verdict)
			}
		})
	}
}

func TestMastersOfAZoneAreOnDifferentHosts(t *testing.T) {
	nodes, hosts := emptyNodes(strings.Fields("a/A a/A b/A b/A c/B c/B d/B d/B e/C e/C f/C f/C")), map[string]bool{}
	for _, m := range New(nodes, 1).Masters {
		hosts[nodes[m.Node].Host] = true
	}
	if len(hosts) != 6 {
		t.Errorf("the masters are on %v", hosts)
	}
}

// Replicas that are added one by one must not leave the last one with the master on its own host.
func TestAddedReplicasAreSafeInEveryOrder(t *testing.T) {
	masters := []string{"0", "1", "2"}
	for sites, batch := range map[string]int{"a b c": 1, "a a b": 3, "a a b b c c": 6} {
		eachOrder(strings.Fields("a b c"), strings.Fields(sites), func(order []string) {
			c := emptyNodes(order)
			c[0].HasSlots, c[1].HasSlots, c[2].HasSlots = true, true, true
			for at := len(masters); at < len(c); at += batch {
				var added []string
				for _, n := range c[at : at+batch] {
					added = append(added, n.ID)
				}
				for id, master := range Assign(c[:at+batch], added, masters, 2) {
					c.ByID(id).MasterID = master
				}
			}
			if verdict := c.Verdict(placement.Host); !verdict.Survives() {
				t.Fatalf("%v: %v", order, verdict)
			}
		})
	}
}
