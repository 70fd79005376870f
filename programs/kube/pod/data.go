package pod

import (
	"kvorum/admin"
	"kvorum/admin/plan"
	"kvorum/base/lineage"
	"kvorum/base/nodeinfo"
	"kvorum/programs/kube/health"
)

// isNewer reports whether the data of server a are to be kept rather than those of b.
func isNewer(a, b nodeinfo.Status) bool {
	p, q := a.Position, b.Position
	switch relation := lineage.Compare(p, q); {
	case relation.Linear():
		return relation == lineage.Ahead
	case relation == lineage.Forked && p.Continues(q.ID) != q.Continues(p.ID):
		// One has followed a promotion. What the other has beyond that point was abandoned, however long it is.
		return p.Continues(q.ID)
	}

	// INFO has only one former replication ID. Offsets keep growing through restarts and promotions, so they are the best evidence left.
	return p.Offset > q.Offset
}

// change takes a step that was decided from the server's INFO, unless the server has restarted or was promoted since.
func (s *server) change(a health.Access, do func() error) error {
	_, err := admin.Execute(admin.Step{Changes: []*plan.Server{plan.Seen(s.host, s.info)}, Do: do}, a.At)
	return err
}
