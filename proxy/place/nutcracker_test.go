package place_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/nutcracker"
	"kvorum/internal/seed"
	"kvorum/internal/wait"
	"kvorum/proxy/place"
	"kvorum/proxy/pools"
)

// A test here starts servers that answer each key of an MGET with their own number, and the real
// twemproxy before them, with a pool for each hash and distribution. So the reply to a client tells
// where twemproxy has each key, and Find must say the same.

const (
	batch     = 1000 // keys in one MGET
	replySize = 9    // bytes of a server's reply for one key: $3, three digits
)

// keysPerPool returns how many keys a test compares in each pool.
func keysPerPool(t *testing.T) int {
	text := os.Getenv("KVORUM_PLACE_KEYS")
	if text == "" {
		return 5000
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("KVORUM_PLACE_KEYS: %v", err)
	}
	return n
}

func TestKeysAreWhereNutcrackerHasThem(t *testing.T) {
	nutcracker.Path(t) // skips the test as a whole
	seed := seed.Of(t)
	for _, test := range []struct {
		name    string
		servers int
		weight  int // highest weight
		tag     string
		ejected int
		prefix  string // beginning of the names that most servers have; empty: they have none
	}{
		{name: "equal", servers: 3, weight: 1},
		{name: "fewer points", servers: 25, weight: 1}, // rounding leaves 156 of 160 points
		{name: "weights", servers: 7, weight: 9, prefix: "n"},
		{name: "extreme weights", servers: 12, weight: 5000},
		{name: "tag", servers: 5, weight: 2, tag: "{}", prefix: "n"},
		{name: "tag with one character", servers: 4, weight: 1, tag: "$$"},
		{name: "ejected", servers: 9, weight: 4, ejected: 3, prefix: "n"},
		{name: "one left", servers: 3, weight: 3, ejected: 2},
		{name: "long names", servers: 5, weight: 2, prefix: strings.Repeat("n", 270)}, // twemproxy cuts them off
		{name: "equal points", servers: 5, weight: 2, prefix: strings.Repeat("n", 280)},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 1))
			dir, err := os.MkdirTemp("", "kv") // short: the path of a socket has at most 107 bytes
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { os.RemoveAll(dir) })
			var list strings.Builder
			ejected := make([]bool, test.servers)
			for _, i := range r.Perm(test.servers)[:test.ejected] {
				ejected[i] = true
			}
			for i := range test.servers {
				address := filepath.Join(dir, strconv.Itoa(r.IntN(1000))+"-"+strconv.Itoa(i))
				if i%2 == 1 && !ejected[i] {
					address = "127.0.0.1:0"
				}
				if !ejected[i] {
					address = serve(t, address, i)
				}
				fmt.Fprintf(&list, "  - %s:%d", address, 1+r.IntN(test.weight))
				if test.prefix != "" && i%4 != 0 {
					fmt.Fprintf(&list, " %s%x", test.prefix, r.Uint64()>>r.IntN(60)<<8+uint64(i))
				}
				list.WriteString("\n")
			}
			comparePools(t, r, dir, list.String(), test.tag, ejected)
		})
	}
}

// TestRandomIsNutcrackers shows that weights do not count with the distribution random, neither in
// twemproxy nor here.
func TestRandomIsNutcrackers(t *testing.T) {
	dir, err := os.MkdirTemp("", "kv")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	file := fmt.Appendf(nil, "a:\n  listen: %s\n  redis: true\n  distribution: random\n  servers:\n", filepath.Join(dir, "a"))
	const servers = 3
	for i := range servers {
		file = fmt.Appendf(file, "  - %s:%d\n", serve(t, filepath.Join(dir, fmt.Sprint(i)), i), 1+i*100)
	}
	all, err := pools.Read(file)
	if err != nil {
		t.Fatal(err)
	}
	m, err := place.New(all[0].Options(rand.IntN))
	if err != nil {
		t.Fatal(err)
	}
	nutcracker.Start(t, file)
	const draws = 600
	var theirs, ours [servers]int
	key := [][]byte{[]byte("key")}
	for range draws {
		theirs[ask(t, all[0].Listen.Path, key)[0]]++
		ours[m.Find(key[0])]++
	}
	for i := range servers {
		if least := draws / servers / 2; theirs[i] < least || ours[i] < least {
			t.Fatalf("servers were drawn unequally often: by twemproxy %v, here %v", theirs, ours)
		}
	}
}

// poolsFile returns a file with a pool for each hash and distribution over the same servers. One more has
// neither directive.
//
// Twemproxy ejects a server when it fails to connect, and the ring of the others depends on how many are left. With
// preconnect it tries all servers at its start, also those to which no key leads, as with crc32 and ketama.
func poolsFile(dir, servers, tag string, preconnect bool) []byte {
	var file []byte
	add := func(name, directives string) {
		file = fmt.Appendf(file, "%s:\n  listen: %s\n  redis: true\n%s", name, filepath.Join(dir, name), directives)
		file = append(file, "  auto_eject_hosts: true\n  server_failure_limit: 1\n  server_retry_timeout: 2000000000\n"...)
		file = fmt.Appendf(file, "  preconnect: %v\n", preconnect)
		if tag != "" {
			file = fmt.Appendf(file, "  hash_tag: %q\n", tag)
		}
		file = fmt.Appendf(file, "  servers:\n%s\n", servers)
	}
	for _, hash := range place.Hashes() {
		for _, distribution := range []string{"ketama", "modula"} {
			add(hash+"-"+distribution, "  hash: "+hash+"\n  distribution: "+distribution+"\n")
		}
	}
	add("default", "")
	return file
}

// comparePools compares all hashes and distributions over the same servers.
func comparePools(t *testing.T, r *rand.Rand, dir, servers, tag string, ejected []bool) {
	file := poolsFile(dir, servers, tag, slices.Contains(ejected, true))
	all, err := pools.Read(file)
	if err != nil {
		t.Fatalf("%v\n%s", err, file)
	}
	nutcracker.Start(t, file)
	keys := make([][]byte, batch)
	for i := range all {
		m, err := place.New(all[i].Options(nil))
		if err != nil {
			t.Fatal(err)
		}
		m = m.Without(ejected)
		for range max(1, keysPerPool(t)/batch) {
			for k := range keys {
				keys[k] = randomKey(r, tag)
			}
			for k, want := range ask(t, all[i].Listen.Path, keys) {
				if have := m.Find(keys[k]); have != want {
					t.Fatalf("%s: key %q: have server %d, want %d\n%s", all[i].Name, keys[k], have, want, servers)
				}
			}
		}
	}
}

// randomKey returns a key of up to 60 bytes: text or any bytes, often with characters of the tag.
func randomKey(r *rand.Rand, tag string) []byte {
	key := make([]byte, r.IntN(1+r.IntN(60)))
	for i := range key {
		switch n := r.IntN(256); {
		case tag != "" && n < 25:
			key[i] = tag[n%2]
		case len(key)%3 == 0:
			key[i] = byte(r.IntN(256))
		default:
			key[i] = ' ' + byte(n%90)
		}
	}
	return key
}

// ask returns the number of the server that has each key.
func ask(t *testing.T, pool string, keys [][]byte) []int {
	t.Helper()
	request := fmt.Appendf(nil, "*%d\r\n$4\r\nMGET\r\n", len(keys)+1)
	for _, key := range keys {
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(key), key)
	}
	head := fmt.Sprintf("*%d\r\n", len(keys))
	reply := make([]byte, len(head)+replySize*len(keys))
	wait.For(t, "twemproxy answers", func() bool {
		c, err := net.Dial("unix", pool)
		if err != nil {
			return false
		}
		defer c.Close()
		if _, err := c.Write(request); err != nil {
			return false
		}
		if _, err := io.ReadFull(c, reply[:len(head)]); err != nil || string(reply[:len(head)]) != head {
			return false
		}
		_, err = io.ReadFull(c, reply[len(head):])
		return err == nil
	})
	numbers := make([]int, len(keys))
	for i := range numbers {
		number := reply[len(head)+i*replySize:][4:7]
		var err error
		if numbers[i], err = strconv.Atoi(string(number)); err != nil {
			t.Fatal(err)
		}
	}
	return numbers
}

// serve starts a server that has its number as the value of each key, and returns its address.
func serve(t *testing.T, address string, number int) string {
	t.Helper()
	return listen(t, address, func(c net.Conn) { answer(c, fmt.Appendf(nil, "$3\r\n%03d\r\n", number)) })
}

// listen starts a server and returns its address.
func listen(t *testing.T, address string, handle func(net.Conn)) string {
	t.Helper()
	network := "tcp"
	if address[0] == '/' {
		network = "unix"
	}
	l, err := net.Listen(network, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go handle(c)
		}
	}()
	return l.Addr().String()
}

// answer answers each key of each request on a connection with the same value.
func answer(c net.Conn, value []byte) {
	defer c.Close()
	r := bufio.NewReaderSize(c, 64<<10)
	number := func() int {
		line, err := r.ReadSlice('\n')
		if err != nil {
			return -1
		}
		n, err := strconv.Atoi(string(bytes.TrimSpace(line[1:])))
		if err != nil {
			return -1
		}
		return n
	}
	for words := number(); words > 0; words = number() {
		for range words {
			if _, err := r.Discard(number() + 2); err != nil {
				return
			}
		}
		reply := fmt.Appendf(nil, "*%d\r\n%s", words-1, bytes.Repeat(value, words-1))
		if _, err := c.Write(reply); err != nil {
			return
		}
	}
}
