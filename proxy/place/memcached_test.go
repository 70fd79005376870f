package place_test

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/internal/nutcracker"
	"kvorum/internal/seed"
	"kvorum/internal/wait"
	"kvorum/proxy/place"
	"kvorum/proxy/pools"
)

// TestMemcachedKeysAreWhereNutcrackerHasThem compares pools of memcached servers, which answer each key
// of a get with their number.
func TestMemcachedKeysAreWhereNutcrackerHasThem(t *testing.T) {
	nutcracker.Path(t)
	r := rand.New(rand.NewPCG(seed.Of(t), 1))
	dir, err := os.MkdirTemp("", "kv")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	list := ""
	for i := range 6 {
		address := listen(t, filepath.Join(dir, fmt.Sprint(i)), func(c net.Conn) {
			defer c.Close()
			for lines := bufio.NewScanner(c); lines.Scan(); {
				reply := ""
				for _, key := range strings.Fields(lines.Text())[1:] {
					reply += fmt.Sprintf("VALUE %s 0 1\r\n%d\r\n", key, i)
				}
				if _, err := c.Write([]byte(reply + "END\r\n")); err != nil {
					return
				}
			}
		})
		list += fmt.Sprintf("  - %s:%d\n", address, 1+i%3)
	}
	file := []byte(strings.ReplaceAll(string(poolsFile(dir, list, "{}", false)), "redis: true", "redis: false"))
	all, err := pools.Read(file)
	if err != nil {
		t.Fatal(err)
	}
	nutcracker.Start(t, file)
	for i := range all {
		m, err := place.New(all[i].Options(nil))
		if err != nil {
			t.Fatal(err)
		}
		var request, want strings.Builder
		request.WriteString("get")
		for range 200 {
			key := fmt.Sprintf("%x{%x}%x", r.IntN(1000), r.Uint64()>>r.IntN(60), r.IntN(1000))
			fmt.Fprintf(&request, " %s", key)
			fmt.Fprintf(&want, "VALUE %s 0 1\r\n%d\r\n", key, m.Find([]byte(key)))
		}
		want.WriteString("END\r\n")
		if have := exchange(t, all[i].Listen.Path, request.String()+"\r\n"); have != want.String() {
			t.Errorf("%s: have %s\nwant %s", all[i].Name, have, want.String())
		}
	}
}

// exchange sends a request to a pool of memcached servers and returns the reply.
func exchange(t *testing.T, pool, request string) string {
	t.Helper()
	var c net.Conn
	wait.For(t, "twemproxy listens", func() (listens bool) {
		var err error
		c, err = net.Dial("unix", pool)
		return err == nil
	})
	defer c.Close()
	if _, err := c.Write([]byte(request)); err != nil {
		t.Fatal(err)
	}
	reply := ""
	for lines := bufio.NewReader(c); !strings.HasSuffix(reply, "END\r\n"); {
		line, err := lines.ReadString('\n')
		if err != nil {
			t.Fatalf("%v after %q", err, reply)
		}
		reply += line
	}
	return reply
}
