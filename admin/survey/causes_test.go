package survey

import (
	"slices"
	"strings"
	"testing"

	"kvorum/admin/text"
)

func TestNoCauseExplainsItself(t *testing.T) {
	var follow func(path ...string)
	follow = func(path ...string) {
		e := effectsOf[path[len(path)-1]]
		for _, key := range slices.Concat(e.own, e.group, e.anywhere) {
			if slices.Contains(path, key) {
				t.Fatal(path, key)
			}
			follow(append(path, key)...)
		}
	}
	for key := range effectsOf {
		follow(key)
	}
}

func keysOf(problems []Problem) string {
	var keys []string
	for _, p := range problems {
		_, key, _ := strings.Cut(p.Says.Key, ".")
		if p.Consequence {
			key = "(" + key + ")"
		}
		keys = append(keys, key)
	}
	return strings.Join(keys, " ")
}

// The wanted text has the problems, a slash, and the notes.
func TestWhatIsAProblemAndWhatANote(t *testing.T) {
	const (
		ofTwoYears = "tls_server_cert_lifetime_seconds:63072000;tls_server_cert_expires_in_seconds:"
		ofOneDay   = "tls_server_cert_lifetime_seconds:86400;tls_server_cert_expires_in_seconds:"
		ofTheCA    = "tls_ca_cert_lifetime_seconds:315360000;tls_ca_cert_expires_in_seconds:"
		aof        = "aof_enabled:1;aof_base_size:1000000000;aof_current_size:1500000000;used_memory_dataset:1200000000;disk_available_bytes:"
	)
	for info, want := range map[string]string{
		ofTwoYears + "2600000": "/",
		ofTwoYears + "700000":  "/cert.expiring",
		ofTwoYears + "600000":  "cert.expiring/",
		ofTwoYears + "0":       "cert.expired/",
		ofOneDay + "9000":      "/cert.expiring",
		ofOneDay + "8000":      "cert.expiring/",
		ofTheCA + "600000":     "cert.ca/",
		ofTheCA + "0":          "/", // connections work, so nothing depends on it

		"tls_client_auth_missing:requested=1,former_expires_in_seconds=9": "cert.kept/",
		"tls_client_auth_missing:requested=1,former_expires_in_seconds=0": "cert.usage/",
		"tls_client_auth_missing:requested=0,former_expires_in_seconds=0": "/cert.usage",

		aof + "1800000000": "/",
		aof + "1600000000": "/disk",

		"used_memory_dataset:9;disk_available_bytes:0":                     "/disk",
		"used_memory_rss:80;total_system_memory:100":                       "/",
		"used_memory_rss:90;total_system_memory:1000;mem_process_limit:99": "/memory.process",

		"sentinel_finding0:kind=refused,at=b:1,command=SLAVEOF": "sentinel.refused/",
		"sentinel_finding0:kind=copied-id,at=b:1":               "sentinel.copied/",
		"sentinel_finding0:kind=unsaved,at=b:1":                 "/sentinel.unsaved",
		"sentinel_finding0:kind=alias,at=b:1":                   "/sentinel.alias",
		"sentinel_finding0:kind=loopback,at=127.0.0.1:1":        "/sentinel.loopback",

		"serving_state:ok": "/",
		"serving_state:disk-stalled;sync_promise:broken": "stalled (promise)/",
		"serving_state:disk-failing":                     "disk/",
		"serving_state:restoring":                        "loading/",
		"serving_state:recovering":                       "recovering/",
		"serving_state:final-save":                       "stopping/",
	} {
		p := overviewOf(map[string][]string{"a:1": {"role:master;" + info}})
		if have := keysOf(p.Problems) + "/" + keysOf(notesOf(p)); have != want {
			t.Errorf("%s: have %q, want %q", info, have, want)
		}
	}
}

func TestServersShareTheMemoryOfTheirHost(t *testing.T) {
	info := []string{"role:master;used_memory_rss:45;total_system_memory:100"}
	notes := notesOf(overviewOf(map[string][]string{"a:1": info, "a:2": info, "b:1": info}))
	if keysOf(notes) != "memory.host" || notes[0].Says.Args[0] != "a" {
		t.Error(notes)
	}
}

func TestNodeThatWasNotHeardIsAProblem(t *testing.T) {
	p := overviewOf(map[string][]string{"a:1": {"role:master"}, "b:1": nil}).withUnexamined()
	if keysOf(p.Problems) != "unexamined" {
		t.Error(p.Problems)
	}
}

func TestOutageEndsBeforeTheHostReturns(t *testing.T) {
	host, master := Problem{Level: Bad, Says: text.Say("problem.machine")}, Problem{Level: Bad, Says: text.Say("problem.master.failed"), about: []string{"a:1"}}
	var j journal
	for i, problems := range [][]Problem{{host, master}, {host, master}, {host}, {host}} {
		j.timeOutage(&Overview{AtMs: 3000 * int64(i+1), Problems: problems, Nodes: []*Node{{Address: "a:1", Role: Master}}})
	}
	if len(j.events) != 1 || !strings.Contains(j.events[0].Says.Error(), "ended after about 6 s") {
		t.Error(j.events)
	}
}

func TestReplicaWithAFailedDiskIsNoReserve(t *testing.T) {
	for state, fatal := range map[string]bool{"ok": false, "disk-failing": true, "disk-stalled": true} {
		p := overviewOf(map[string][]string{
			"a:1": {"role:master"},
			"b:1": {"role:slave;master_host:a;master_port:1;master_link_status:up;serving_state:" + state},
		})
		reasons := p.whyFatalWithSentinels(p.GroupOf("a:1"), oneNode)
		if onlySentinels := strings.Contains(reasons[0], "Sentinels are known"); onlySentinels == fatal {
			t.Errorf("%s: %q", state, reasons)
		}
	}
}
