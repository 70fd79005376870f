package topology

import (
	"net"
	"slices"
	"strconv"
	"strings"

	"kvorum/client"
	"kvorum/resp"
)

// Instance is a master, a replica or another Sentinel, as a Sentinel describes it.
type Instance struct {
	Name        string
	Host, Port  string
	RunID       string
	Flags       []string
	SaysReplica bool // role-reported
	DownAfterMs int64
	DownMs      int64 // for how long it has been SDOWN

	// Of a master.
	Epoch          int64 // negative if the reply has none
	Quorum         int
	Replicas       int
	OtherSentinels int

	// Of a replica.
	LinkUp     bool
	MasterPort string

	HelloAgeMs int64 // of a Sentinel
}

// ParseInstance reads the reply to SENTINEL MASTER.
func ParseInstance(v resp.Value) Instance {
	f := client.Fields(v)
	epoch, err := strconv.ParseInt(f["config-epoch"], 10, 64)
	if err != nil {
		epoch = noEpoch
	}
	return Instance{
		Name: f["name"], Host: f["ip"], Port: f["port"], RunID: f["runid"], Flags: strings.Split(f["flags"], ","),
		SaysReplica: f["role-reported"] == "slave", DownAfterMs: f.Number("down-after-milliseconds"), DownMs: f.Number("s-down-time"),
		Epoch: epoch, Quorum: int(f.Number("quorum")), Replicas: int(f.Number("num-slaves")), OtherSentinels: int(f.Number("num-other-sentinels")),
		LinkUp: f["master-link-status"] == "ok", MasterPort: f["master-port"], HelloAgeMs: f.Number("last-hello-message"),
	}
}

// ParseInstances reads the reply to SENTINEL MASTERS, REPLICAS or SENTINELS.
func ParseInstances(v resp.Value) (list []Instance) {
	for _, e := range v.Elems {
		list = append(list, ParseInstance(e))
	}
	return list
}

// Address returns HOST:PORT.
func (i Instance) Address() string { return net.JoinHostPort(i.Host, i.Port) }

// Down reports whether the instance is SDOWN or ODOWN.
func (i Instance) Down() bool {
	return slices.Contains(i.Flags, "s_down") || slices.Contains(i.Flags, "o_down")
}

// FailingOver reports whether the Sentinel is replacing this master.
func (i Instance) FailingOver() bool { return slices.Contains(i.Flags, "failover_in_progress") }

// WorksAs reports whether the flags are a role and nothing else. master_down does not count: Valkey shows what a Sentinel has said about
// an earlier master until it asks about the next one.
func (i Instance) WorksAs(role string) bool {
	return slices.Equal(i.Flags, []string{role}) || slices.Equal(i.Flags, []string{role, "master_down"})
}
