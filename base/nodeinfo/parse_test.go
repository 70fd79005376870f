package nodeinfo

import (
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/base/lineage"
)

// The files are the replies of real servers, without the lines executable and os: a master with maxmemory 100mb after a SET in the
// databases 0 and 3; its replica; that replica after a promotion and a write; and a cluster of one node.
func TestRecordedReplies(t *testing.T) {
	for name, want := range map[string]struct {
		product      Product
		major, minor int
	}{"redis-7.0": {Redis, 7, 0}, "redis-8.8": {Redis, 8, 8}, "valkey-9.1": {Valkey, 9, 1}} {
		read := func(kind string) string {
			text, err := os.ReadFile("testdata/" + name + "-" + kind + ".txt")
			if err != nil {
				t.Fatal(err)
			}
			return strings.ReplaceAll(string(text), "\n", "\r\n")
		}
		m, r, promoted, c := Parse(read("master")), Parse(read("replica")), Parse(read("promoted")), ParseCluster(read("cluster"))
		for claim, holds := range map[string]bool{
			"version":     m.Is(want.product, want.major, want.minor) && !m.Is(want.product, want.major, want.minor+1),
			"server":      m.RedisVersion.AtLeast(7, 0) && m.Mode == Standalone && len(m.RunID) == 40,
			"roles":       m.IsMaster() && r.IsReplica() && !m.MayBeFailingOver(),
			"replicas":    m.ReplicaCount == 1 && slices.Equal(m.OnlineReplicas(), []string{"127.0.0.1:" + strconv.Itoa(m.Replicas[0].Port)}),
			"link":        r.Link.Up && r.Link.ReadOnly && r.Link.Offset == m.Position.Offset,
			"lineage":     r.Position.SameStream(m.Position) && !m.Position.Parent().Known() && !CannotBeLinked(m, r),
			"promotion":   lineage.Compare(promoted.Position, m.Position) == lineage.Ahead && promoted.Position.OtherStream(m.Position),
			"fork":        lineage.Compare(promoted.Position.Parent(), m.Position) == lineage.Equal,
			"keys":        maps.Equal(m.Databases, map[int]int64{0: 1, 3: 1}) && m.Calls["set"] == 2,
			"memory":      m.Memory.Max == 100<<20 && m.Memory.Policy == "noeviction" && m.Memory.Used > m.Memory.Startup,
			"persistence": !m.Persistence.AOF && !m.Persistence.SaveFailed && m.Persistence.Unsaved == 2,
			"not kvorum":  m.Identity == lineage.Identity{} && !m.Observable && !m.Group.Broken(),
			"cluster":     c.OK && c.SlotsOK == 16384 && c.KnownNodes == 1,
		} {
			if !holds {
				t.Errorf("%s: %s is misread", name, claim)
			}
		}
	}
}

func TestRecoveringMasterIsNoReplica(t *testing.T) {
	if s := Parse("role:slave\r\nmaster_recovering:1\r\n"); !s.IsMaster() || s.IsReplica() {
		t.Errorf("%+v", s)
	}
}

func TestSectionsAndFields(t *testing.T) {
	const info = "# Replication\r\nmaster_host:::1\r\nempty:\r\n\r\n# Modules\r\n\r\n# Errorstats\nerrorstat_a:b:count=3\nno field\n# Keyspace"
	var have []string
	for title, text := range Sections(info) {
		have = append(have, title)
		for name, value := range Fields(text) {
			have = append(have, name+" is "+value)
		}
	}
	want := []string{"Replication", "master_host is ::1", "empty is ", "Modules", "Errorstats", "errorstat_a:b is count=3", "Keyspace"}
	if !slices.Equal(have, want) {
		t.Errorf("have %q, want %q", have, want)
	}
}
