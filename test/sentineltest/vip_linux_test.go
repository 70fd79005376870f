package sentineltest

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/internal/seed"
	"kvorum/test/netns"
)

// The script of contrib/vip moves an address to the host of the new master, and a client that knows
// only this address gets there at once, although the old host vanishes without a word. When the old
// host returns, it gives the address up.
func TestVirtualAddressFollowsTheMaster(t *testing.T) {
	t.Parallel()
	const (
		address = "10.11.12.200"
		port    = 6379
		client  = 3 // host of the client
	)
	dir := t.TempDir()
	script := filepath.Join(dir, "vip.sh")
	text, err := os.ReadFile("../../contrib/vip/vip.sh")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(script, text, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "vip.conf"), []byte("other 10.11.12.201 net\nm0 "+address+" net"), 0o644); err != nil {
		t.Fatal(err)
	}
	n := netns.New(t, seed.Of(t), 4)
	r := Start(t, Plan{
		Sentinels: "krk", Masters: []string{"kkk"}, Place: place(n), Port: port,
		NodeLines: []string{"bind 0.0.0.0"}, MasterLines: []string{"client-reconfig-script " + script},
	})
	holders := func() (out []int) {
		for host := range r.Nodes[0] {
			if netns.IP(t, "-n", n.Name(host), "-o", "address", "show", "to", address) != "" {
				out = append(out, host)
			}
		}
		return out
	}
	for host := range r.Nodes[0] {
		words := append(n.Enter(host), script, "m0", "observer", "start", "-", "-", n.Host(0), strconv.Itoa(port))
		if out, err := exec.Command(words[0], words[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	// master returns the server that answers at the address.
	master := func() *Server {
		const timeout = 300 * time.Millisecond // for the connection, and for the reply
		c, err := n.Dial(context.Background(), client, &net.Dialer{Timeout: timeout}, "tcp", net.JoinHostPort(address, strconv.Itoa(port)))
		if err != nil {
			return nil
		}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(timeout)) // fails only if the connection has ended
		if _, err := c.Write([]byte("CONFIG GET unixsocket\r\n")); err != nil {
			return nil
		}
		reply := make([]byte, 1024)
		size, err := c.Read(reply)
		for _, s := range r.Nodes[0] {
			if err == nil && strings.Contains(string(reply[:size]), s.Sock()+"\r\n") {
				return s
			}
		}
		return nil
	}
	old := r.Nodes[0][0]
	r.Until("that the master answers at the address", func() bool { return master() == old })
	n.Isolate(0, true, true)
	now := r.awaitSwitch(r.Sentinels[1:], 0, old)
	from := time.Now()
	r.Until("that the new master answers at the address", func() bool { return master() == now })
	t.Logf("the address has moved %v after the new master was known", time.Since(from).Round(time.Millisecond))
	n.Isolate(0, false, false)
	r.Until("that only one host has the address", func() bool { return len(holders()) == 1 })
	r.Until("that the new master answers at the address after the old host's return", func() bool { return master() == now })
}
