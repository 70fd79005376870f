package nodeinfo

// ClusterStatus is what a node says in CLUSTER INFO.
type ClusterStatus struct {
	OK            bool // cluster_state
	SlotsAssigned int64
	SlotsOK       int64
	SlotsPFail    int64
	SlotsFail     int64
	KnownNodes    int64
	Size          int64
	CurrentEpoch  int64
	MyEpoch       int64
	Group         Group // only the state of the guarantee
}

// ParseCluster reads the reply to CLUSTER INFO.
func ParseCluster(text string) ClusterStatus {
	c := ClusterStatus{Group: Parse(text).Group}
	numbers := map[string]*int64{
		"cluster_slots_assigned": &c.SlotsAssigned, "cluster_slots_ok": &c.SlotsOK, "cluster_slots_pfail": &c.SlotsPFail,
		"cluster_slots_fail": &c.SlotsFail, "cluster_known_nodes": &c.KnownNodes, "cluster_size": &c.Size,
		"cluster_current_epoch": &c.CurrentEpoch, "cluster_my_epoch": &c.MyEpoch,
	}
	for name, value := range Fields(text) {
		if field := numbers[name]; field != nil {
			*field = number(value)
		} else if name == "cluster_state" {
			c.OK = value == "ok"
		}
	}
	return c
}
