package survey

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"
)

// A replica whose offset is missing, or belongs to another replication ID, has no known lag.
func TestLagNeedsAComparableOffset(t *testing.T) {
	for state, wantKnown := range map[string]bool{
		"master_replid:a;master_link_status:down;slave_repl_offset:500":                         true,
		"master_replid:a;master_link_status:down":                                               false,
		"master_replid:b;master_link_status:down;slave_repl_offset:1":                           false,
		"master_replid:a;master_link_status:down;slave_repl_offset:1;master_sync_in_progress:1": false,
	} {
		var master, replica []string
		for second := range 21 {
			master = append(master, fmt.Sprint("role:master;master_replid:a;master_repl_offset:", 100*second))
			replica = append(replica, "role:slave;master_host:a;master_port:1;"+state)
		}
		total := overviewOf(map[string][]string{"a:1": master, "b:1": replica}).Total
		if total.LagKnown != wantKnown || (total.BehindMs > 0) != wantKnown || (pointOf(&total)[SeriesLag] != unmeasured) != wantKnown {
			t.Errorf("%s: the lag is %d ms, known: %v", state, total.BehindMs, total.LagKnown)
		}
	}
}

// Rates come from counters, and requests and the latency from the commands of clients.
func TestRatesAndLatency(t *testing.T) {
	const idle = "role:master;cmdstat_info:calls=1,usec=900"
	p := overviewOf(map[string][]string{
		"a:1": {idle, "role:master;cmdstat_info:calls=2,usec=1800;cmdstat_cluster|nodes:calls=1,usec=500;cmdstat_get:calls=30,usec=60;" +
			"keyspace_hits:27;keyspace_misses:3;evicted_keys:4;expired_keys:5;total_net_input_bytes:600;total_net_output_bytes:700;" +
			"rdb_changes_since_last_save:8;aof_rewrite_in_progress:1"},
		"b:1": {idle, "role:master;cmdstat_set:calls=10,usec=100"},
		"c:1": {idle, "role:master;cmdstat_info:calls=2,usec=1800"},
	})
	for address, want := range map[string]string{
		"":    "[40,0,0,0,4,0,null,10,4,5,600,700,8,1,0]",
		"b:1": "[10,0,0,0,10,0,null,null,0,0,0,0,0,0,0]",
		"c:1": "[0,0,0,0,null,0,null,null,0,0,0,0,0,0,0]",
	} {
		f := &p.Total
		if address != "" {
			f = &p.Node(address).Stats
		}
		if have, _ := json.Marshal(pointOf(f)); string(have) != want {
			t.Errorf("%q has the point %s, want %s", address, have, want)
		}
	}
}

// A comparison has the servers with the highest peaks, however many there are.
func TestComparisonIsBounded(t *testing.T) {
	replies := map[string][]string{}
	for i := range comparedMax + 3 {
		replies[fmt.Sprint("a:", 100+i)] = []string{fmt.Sprint("role:master;connected_clients:", i)}
	}
	s := &Survey{overview: overviewOf(replies)}
	s.history.add(s.overview)
	c := s.Compare(SeriesClients, time.Hour)
	if len(c.Lines) != comparedMax || c.Others != 3 || c.Lines[0].Address != "a:103" {
		t.Fatalf("the comparison has %d lines and %d others: %v", len(c.Lines), c.Others, c.Lines)
	}
	if values, _ := json.Marshal(c.Lines[0].Values); strings.Trim(strings.ReplaceAll(string(values), "null", ""), "[,]") != "3" {
		t.Errorf("the first line is %s", values)
	}
	if c := s.Compare(seriesCount, time.Hour); c.Lines != nil {
		t.Errorf("an unknown series has the lines %v", c.Lines)
	}
}
