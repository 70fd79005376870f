package sentineltest

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"kvorum/certs/certstest"
	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// Sentinels and data servers of both kinds that speak only TLS replace a dead master.
//
//kvorum:also peers-long
func TestFailoverWithTLS(t *testing.T) {
	t.Parallel()
	for _, plan := range []Plan{{Sentinels: "krk", Leader: 1, Masters: []string{"rkk"}}, {Sentinels: "rkr", Leader: 1, Masters: []string{"krk"}}} {
		t.Run(plan.Sentinels+" "+plan.Masters[0], func(t *testing.T) {
			t.Parallel()
			plan.Authority = certstest.New(t)
			r := Start(t, plan)
			old := r.Nodes[0][0]
			if err := old.Kill(); err != nil {
				t.Fatal(err)
			}
			r.AwaitSwitch(0, old)
			if err := old.Restart(); err != nil {
				t.Fatal(err)
			}
			r.AwaitHealthy()
		})
	}
}

// A Sentinel that does not trust the master's certificate says so.
func TestSentinelNamesAWrongCertificate(t *testing.T) {
	t.Parallel()
	port := peer.ReservePort(t)
	peer.StartOracle(t, append(peer.SecureArgs(certstest.New(t), port), "--bind", "127.0.0.1")...)
	s := peer.StartSentinel(t, nil, true, append(peer.SecureLines(certstest.New(t), peer.ReservePort(t)),
		"bind 127.0.0.1", "sentinel monitor m0 127.0.0.1 "+strconv.Itoa(port)+" 1")...)
	want := fmt.Sprintf("Error establishing TLS with 127.0.0.1:%d: x509: certificate signed by unknown authority", port)
	wait.For(t, "the line in the log", func() bool { return strings.Contains(s.Log(), want) }, func() { t.Log(s.Log()) })
}
