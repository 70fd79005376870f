package tools

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/certs"
	"kvorum/test/peer"
)

// The options for encrypted connections mean the same for our programs as for those of Redis.
func TestToolsEncrypt(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), strconv.Itoa(peer.ReservePort(t))
	if err := certs.Create(dir); err != nil {
		t.Fatal(err)
	}
	file := func(name string) string { return filepath.Join(dir, name) }
	peer.StartKvorum(t, "--tls-port", port, "--tls-cert-file", file(certs.CreatedCert), "--tls-key-file", file(certs.CreatedKey),
		"--tls-ca-cert-file", file(certs.CreatedCA), "--bind", "127.0.0.1")
	shown := []string{"--cert", file(certs.CreatedCert), "--key", file(certs.CreatedKey)}
	for _, c := range []struct {
		options []string
		status  int
	}{
		{append([]string{"--tls", "--cacert", file(certs.CreatedCA)}, shown...), 0},
		{append([]string{"--tls", "--insecure"}, shown...), 0},
		{append([]string{"--tls"}, shown...), 1}, // the system does not know this authority
		{[]string{"--tls", "--cacert", file("none")}, 1},
	} {
		client := call{name: "redis-cli", args: append([]string{"-h", "127.0.0.1", "-p", port}, append(c.options, "PING")...)}
		want := client.run(t)
		client.ours = true
		have := client.run(t)
		if have.out != want.out || have.status != want.status || have.status != c.status {
			t.Errorf("%q: %+v, want %+v", c.options, have, want)
		}
	}
	uri := call{name: "redis-cli", ours: true, args: append([]string{"-u", "rediss://127.0.0.1:" + port, "--cacert", file(certs.CreatedCA), "PING"}, "x")}
	uri.args = append(shown, uri.args...)
	if r := uri.run(t); r.out != "x\n" {
		t.Errorf("rediss://: %+v", r)
	}
	bench := func(options string, more ...string) *call {
		target := []string{"-h", "127.0.0.1", "-p", port, "--tls", "--cacert", file(certs.CreatedCA), "-q", "-t", "set,get"}
		return &call{name: "redis-benchmark", ours: true, args: slices.Concat(target, strings.Fields(options), more)}
	}
	for _, options := range []string{
		"-n 1000 -P 10",
		"-n 8 -c 2 -P 2 -d 6000000", // more than a socket takes at once
		"-n 3 -c 1 -d 200000",       // a blocking socket
		"-n 100 -c 2 -d 200000 --rate 20000",
		"-n 6 -c 2 -k 0",
	} {
		if r := bench(options, shown...).run(t); r.status != 0 || !strings.Contains(r.out, "SET: ") || !strings.Contains(r.out, "GET: ") {
			t.Errorf("benchmark %s: %+v", options, r)
		}
	}
	if r := bench("-n 10 -c 2").run(t); r.status != 1 {
		t.Errorf("benchmark without a client certificate: %+v", r)
	}
}
