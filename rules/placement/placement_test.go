package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// parse returns a cluster with a shard for each word, and a node for each letter, which is its host. The master is the first. A node in
// lower case is down.
func parse(layout string, needed int) (c Cluster) {
	for s, hosts := range strings.Fields(layout) {
		for i, host := range hosts {
			n := Node{ID: fmt.Sprint(s, "-", i), Host: strings.ToUpper(string(host)), Down: host >= 'a', Member: needed > 0}
			if i == 0 {
				n.HasSlots, n.Group = true, Group{Size: len(hosts), Needed: needed}
			} else {
				n.MasterID = fmt.Sprint(s, "-0")
			}
			c = append(c, n)
		}
	}
	return c
}

func TestVerdictsAndRemedies(t *testing.T) {
	for _, tc := range []struct {
		layout string
		needed int
		fatal  string // hosts
		remedy Remedy
	}{
		{"AB BC CA", 0, "", NoRemedy},
		{"AA AA AA", 0, "", NoRemedy},
		{"AB AB BC", 0, "A", Failovers},
		{"AB AC BC CA", 0, "A", OtherShape},
		{"AB AC BC BA CA", 0, "", NoRemedy},
		{"AB BA AB", 0, "A", OtherShape},
		{"AA BC CB", 0, "A", ReplicaMoves},
		{"A BCA CB", 0, "A", ReplicaMoves}, // half of a swap
		{"AB AB AB CD", 0, "A", ReplicaMoves},
		{"A B C", 0, "ABC", MoreReplicas},
		{"Ab BC CA", 0, "A", Recovery},
		{"ABC BCA CAB", 1, "", NoRemedy},
		{"AB BC CA", 1, "ABC", MoreReplicas},
		{"AAB BCC CAB", 1, "AC", ReplicaMoves},
		{"ABc BCA CAB", 1, "AB", Recovery},
		{"AABC BCA CAB", 1, "A", MoreReplicas}, // k+1 are left, but not n-k
	} {
		c, fatal := parse(tc.layout, tc.needed), ""
		for _, r := range c.Verdict(Host).Risks {
			fatal = strings.TrimSuffix(fatal, r.Domain) + r.Domain
		}
		if remedy, text := c.Remedy(Host, "a:1"); fatal != tc.fatal || remedy != tc.remedy {
			t.Errorf("%s: fatal hosts %q, want %q; remedy %d (%s), want %d", tc.layout, fatal, tc.fatal, remedy, text, tc.remedy)
		}
	}
}

func TestZonesAreUsedIfAllHaveOneAndThereAreThree(t *testing.T) {
	for _, tc := range []struct {
		zones   string
		level   Level
		applies bool
	}{{"xyyzzx", Zone, true}, {"xyyxxy", Host, true}, {"xyyzz ", Host, false}, {"xxxxxx", Host, false}} {
		c := parse("AB CD EF g", 0)
		for i, zone := range tc.zones {
			c[i].Zone = strings.TrimSpace(string(zone))
		}
		if c.Level() != tc.level || c.Verdict(Zone).Applies != tc.applies {
			t.Errorf("%q: level %s, verdict %+v", tc.zones, c.Level(), c.Verdict(Zone))
		}
	}
}

// bruteForce returns the lowest possible number of masters on the fullest host.
func bruteForce(shards []string, masters map[rune]int) int {
	if len(shards) == 0 {
		return 0
	}
	best := 1 << 30
	for _, host := range shards[0] {
		if host < 'a' {
			masters[host]++
			best = min(best, max(masters[host], bruteForce(shards[1:], masters)))
			masters[host]--
		}
	}
	return best
}

func TestBalancingMatchesBruteForce(t *testing.T) {
	fullest := func(c Cluster) int { return countMasters(c.shards(), Host).greatest }
	for seed := range uint64(4000) {
		random := rand.New(rand.NewPCG(seed, 0))
		hosts, shards := 2+random.IntN(4), make([]string, 3+random.IntN(5))
		for s := range shards {
			for i := range 1 + random.IntN(3) {
				host := string(rune('A' + random.IntN(hosts)))
				if i > 0 && random.IntN(10) == 0 {
					host = strings.ToLower(host)
				}
				shards[s] += host
			}
		}
		c, best := parse(strings.Join(shards, " "), 0), bruteForce(shards, map[rune]int{})
		curable := 2*fullest(c) >= len(shards) && 2*best < len(shards)
		if _, acts := c.NextCure(Host); acts != curable {
			t.Fatalf("seed %d, %v: automatic balancing acts: %t", seed, shards, acts)
		}
		for steps := 0; ; steps++ {
			step, ok := c.Next(Host)
			slices.Reverse(c)
			if again, _ := c.Next(Host); again != step {
				t.Fatalf("seed %d, %v: the step depends on the order of the nodes", seed, shards)
			}
			if !ok {
				break
			}
			if fullest(c.After(step)) > fullest(c) || steps > len(c) {
				t.Fatalf("seed %d, %v: step %d is one too many, or makes it worse", seed, shards, steps)
			}
			c = c.After(step)
		}
		if fullest(c) != best {
			t.Fatalf("seed %d, %v: %d masters on one host, want %d", seed, shards, fullest(c), best)
		}
	}
}

// Three hosts with equally many nodes have a safe layout, unless there are four shards.
func TestReplicaMovesCureEvenlyFilledHosts(t *testing.T) {
	for seed := range uint64(1000) {
		random := rand.New(rand.NewPCG(seed, 0))
		needed, shards := random.IntN(2), 3+3*random.IntN(2)
		hosts := []byte(strings.Repeat("ABC", shards*(2+needed)/3))
		random.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
		layout := strings.Trim(fmt.Sprintf("%s", slices.Collect(slices.Chunk(hosts, 2+needed))), "[]")
		if verdict := parse(layout, needed).rearranged(Host).Verdict(Host); !verdict.Survives() {
			t.Fatalf("seed %d, %s: %v", seed, layout, verdict.Risks)
		}
	}
}

func BenchmarkVerdictOf1000Nodes(b *testing.B) {
	c := parse(strings.Repeat("AB BC CD DA ", 125), 0)
	for b.Loop() {
		c.Verdict(Host)
	}
}

func TestMastersThatStopTogetherChooseDifferentHosts(t *testing.T) {
	var c Cluster
	for _, id := range []string{"1", "2"} {
		c = append(c, Node{ID: id, Host: "A", HasSlots: true}, Node{ID: id + "B", MasterID: id, Host: "B"}, Node{ID: id + "C", MasterID: id, Host: "C"})
	}
	if first, second := c.Successor(Host, "1"), c.Successor(Host, "2"); first != "1B" || second != "2C" {
		t.Errorf("the successors are %s and %s", first, second)
	}
}
