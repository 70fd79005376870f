package tools

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/certs"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

func connectionFile(t *testing.T, dir, format string, args ...any) string {
	t.Helper()
	path := filepath.Join(dir, "connection.conf")
	if err := os.WriteFile(path, fmt.Appendf(nil, format, args...), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestToolsTakeURIsAndConnectionFiles(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), strconv.Itoa(peer.ReservePort(t))
	if err := certs.Create(dir); err != nil {
		t.Fatal(err)
	}
	ca := filepath.Join(dir, certs.CreatedCA)
	peer.StartKvorum(t, "--tls-port", port, "--tls-cert-file", filepath.Join(dir, certs.CreatedCert), "--tls-key-file", filepath.Join(dir, certs.CreatedKey),
		"--tls-ca-cert-file", ca, "--tls-auth-clients", "no", "--bind", "127.0.0.1", "--user", "joe", "on", ">secret", "~*", "&*", "+@all",
		"--cluster-enabled", "yes", "--tls-cluster", "yes", "--cluster-port", strconv.Itoa(peer.ReservePort(t)))
	file := connectionFile(t, dir, "address 127.0.0.1:%d\naddress 127.0.0.1:%s\nuser joe\npassword secret\ntls yes\ncacert %s\n", peer.ReservePort(t), port, certs.CreatedCA)
	fill := strings.NewReplacer("URI", "rediss://joe:secret@127.0.0.1:"+port, "CA", "--cacert "+ca, "FILE", "--connection "+file, "PORT", port)
	for line, want := range map[string]string{
		"cli CA -u URI acl whoami":       "joe\n",
		"cli FILE acl whoami":            "joe\n",
		"cluster call CA URI acl whoami": ": joe\n",
		"cluster call FILE acl whoami":   ": joe\n",
		"cluster info FILE":              "0 keys in 1 masters",
		"benchmark FILE -c 1 -n 1 ping":  "requests per second",
		"shared status CA URI":           "in sync",
		"shared status FILE":             "in sync",
		"health CA -u URI":               "the cluster is down",
		"health FILE -p PORT":            "the cluster is down",

		"cli -p PORT URI":             "needs the option -u",
		"benchmark -p PORT URI":       "needs the option -u",
		"health -p PORT URI":          "needs the option -u",
		"shared URI list":             "unknown command",
		"dashboard URI/1":             "selects a database",
		"dashboard --from=URI":        "Unrecognized option",
		"backup run dir --from=URI/1": "selects a database",
		"backup run dir --form=URI":   "Unrecognized option",
		"cluster import --form=URI":   "Unrecognized option",
		"backup run dir --from URI/1": "selects a database",
	} {
		c := call{name: "kvorum", ours: true, args: strings.Fields(fill.Replace(line))}
		if r := c.run(t); !strings.Contains(r.out+r.err, want) || strings.Contains(r.out+r.err, "secret") {
			t.Errorf("%s: %+v, want %q", line, r, want)
		}
	}
}

func TestAFileWithSentinelsLeadsTheClientToTheMaster(t *testing.T) {
	t.Parallel()
	port, sentinel := peer.ReservePort(t), strconv.Itoa(peer.ReservePort(t))
	peer.StartKvorum(t, "--port", strconv.Itoa(port), "--bind", "127.0.0.1")
	peer.StartSentinel(t, nil, true, append(deploy.Monitor("shop", "127.0.0.1", port, 1), "port "+sentinel, "bind 127.0.0.1")...)
	file := connectionFile(t, t.TempDir(), "address 127.0.0.1:%d\naddress 127.0.0.1:%s\nmaster-name shop\n", peer.ReservePort(t), sentinel)
	for options, want := range map[string]string{
		"": "master\n", "-p " + sentinel: "sentinel\n", "--master-name shop -p " + sentinel: "master\n", "--master-name other": "No Sentinel tells",
	} {
		c := call{name: "redis-cli", ours: true, args: strings.Fields(options + " role"), env: []string{"KVORUM_CONNECTION=" + file}}
		if r := c.run(t); !strings.HasPrefix(r.out+r.err, want) {
			t.Errorf("%q: %+v, want %q", options, r, want)
		}
	}
}
