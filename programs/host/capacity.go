package host

import (
	"strconv"

	"kvorum/admin/plan"
	"kvorum/base/nodeinfo"
)

// nextLimits returns the maxmemory that each data server of this host has after a restart.
func (s *session) nextLimits() plan.Restart {
	limits := plan.Restart{}
	for _, own := range s.own() {
		if own.program == dataServer {
			content, _ := directory{path: s.etc("")}.preview(own.file())
			limits[own.port], _ = strconv.ParseInt(valueOf(content, "maxmemory"), 10, 64) // checkConfig has accepted it
		}
	}
	return limits
}

// checkCapacity returns an error if the Sentinels would promote a replica that is too small, for the sake of a restart.
func (s *session) checkCapacity(master answer) error {
	var replicas []answer
	for _, a := range s.survey(s.members()) {
		if a.Link.Up && a.Position.SameStream(master.Position) {
			replicas = append(replicas, a)
		}
	}
	successor, _ := plan.ChooseSuccessor(plan.BySentinels, master.Memory, replicas, func(a answer) nodeinfo.Status { return a.Status })
	return s.restartLimits.CheckSuccessor(master.port, master.Memory, plan.Seen(successor.address(), successor.Status))
}
