package place_test

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/nutcracker"
	"kvorum/proxy/place"
	"kvorum/proxy/pools"
)

var write = flag.Bool("write", false, "write testdata/places.txt with the real twemproxy")

// places has for each hash and distribution the server of each of knownKeys, a digit each. The real
// twemproxy has written it, so these places are also checked where it is not installed.
const places = "testdata/places.txt"

// knownKeys are keys of all lengths up to 40, with any bytes.
func knownKeys() [][]byte {
	var keys [][]byte
	for n := range 80 {
		key := fmt.Appendf(nil, "user:%d:{%d}", n*n, n)
		for i := 0; n%2 == 1 && i < len(key); i++ {
			key[i] += byte(n * (i + 1) * 7)
		}
		keys = append(keys, bytes.Repeat(key, 5)[:n/2])
	}
	return keys
}

func TestKnownKeysStayWhereTheyAre(t *testing.T) {
	dir, err := os.MkdirTemp("", "kv")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	var servers strings.Builder
	for i, weightAndName := range []string{"1 red", "3 green", "2 blue", "1 black", "5 white"} {
		address := filepath.Join(dir, fmt.Sprint(i))
		if *write {
			serve(t, address, i)
		}
		fmt.Fprintf(&servers, "  - %s:%s\n", address, weightAndName)
	}
	file := poolsFile(dir, servers.String(), "{}", false)
	all, err := pools.Read(file)
	if err != nil {
		t.Fatal(err)
	}
	if *write {
		nutcracker.Start(t, file)
	}
	var have strings.Builder
	for i := range all {
		m, err := place.New(all[i].Options(nil))
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&have, "%-22s ", all[i].Name)
		if *write {
			for _, n := range ask(t, all[i].Listen.Path, knownKeys()) {
				fmt.Fprint(&have, n)
			}
		} else {
			for _, key := range knownKeys() {
				fmt.Fprint(&have, m.Find(key))
			}
		}
		have.WriteByte('\n')
	}
	if *write {
		if err := os.WriteFile(places, []byte(have.String()), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(places)
	if err != nil {
		t.Fatal(err)
	}
	if have.String() != string(want) {
		t.Errorf("have\n%swant\n%s", have.String(), want)
	}
}

// newMap returns a Map for some servers of equal weight.
func newMap(t testing.TB, servers int, o place.Options) *place.Map {
	t.Helper()
	for i := range servers {
		o.Servers = append(o.Servers, place.Server{Name: fmt.Sprint("server", i), Weight: 1})
	}
	m, err := place.New(o)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestRandomChoosesAmongLiveServers(t *testing.T) {
	next := 0
	m := newMap(t, 4, place.Options{Distribution: "random", Random: func(n int) int { next++; return next % n }})
	m = m.Without([]bool{false, true})
	var have []int
	for range 6 {
		have = append(have, m.Find([]byte("key")))
	}
	if want := []int{2, 3, 0, 2, 3, 0}; !slices.Equal(have, want) {
		t.Errorf("have %v, want %v", have, want)
	}
}

func TestNoServerIsLeft(t *testing.T) {
	m := newMap(t, 2, place.Options{})
	if n := m.Without([]bool{true, true}).Find([]byte("key")); n != -1 {
		t.Errorf("server %d has a key, but all are ejected", n)
	}
	if m.Without(nil).Find([]byte("key")) < 0 {
		t.Error("servers that are back have no keys")
	}
}

func TestBadOptionsAreRefused(t *testing.T) {
	one := []place.Server{{Name: "a", Weight: 1}}
	for _, test := range []struct {
		options place.Options
		problem string
	}{
		{place.Options{}, "there are no servers"},
		{place.Options{Servers: one, Hash: "sha1"}, `unknown hash "sha1"`},
		{place.Options{Servers: one, Distribution: "ring"}, `unknown distribution "ring"`},
		{place.Options{Servers: one, Distribution: "random"}, "needs a source of random numbers"},
		{place.Options{Servers: one, Tag: "{"}, "must have two characters"},
		{place.Options{Servers: append(one, one...)}, `two servers are called "a"`},
		{place.Options{Servers: []place.Server{{Name: "a"}}}, "the weight 0 of server"},
		{place.Options{Servers: []place.Server{{Name: "a", Weight: 1 << 31}, {Name: "b", Weight: 1 << 31}}}, "the weight 2147483648 of server"},
	} {
		if _, err := place.New(test.options); err == nil || !strings.Contains(err.Error(), test.problem) {
			t.Errorf("have %v, want %s", err, test.problem)
		}
	}
}

func TestFindAllocatesNothing(t *testing.T) {
	for _, hash := range place.Hashes() {
		m := newMap(t, 5, place.Options{Hash: hash, Tag: "{}"})
		key := []byte("user:{1000}:name")
		if n := testing.AllocsPerRun(100, func() { m.Find(key) }); n != 0 {
			t.Errorf("%s: %v allocations", hash, n)
		}
	}
}

func BenchmarkFind(b *testing.B) {
	for _, servers := range []int{3, 300} {
		b.Run(fmt.Sprint(servers), func(b *testing.B) {
			m := newMap(b, servers, place.Options{})
			key := []byte("user:1000")
			for i := 0; b.Loop(); i++ {
				key[5] = byte(i)
				m.Find(key)
			}
		})
	}
}

func BenchmarkWithout(b *testing.B) {
	m := newMap(b, 100, place.Options{})
	for b.Loop() {
		m.Without(nil)
	}
}
