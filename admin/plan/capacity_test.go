package plan

import (
	"slices"
	"testing"

	"kvorum/base/nodeinfo"
)

func TestRestartNeedsASuccessorWithCapacity(t *testing.T) {
	for name, c := range map[string]struct {
		running, next, successor int64
		refused                  bool
	}{
		"too small":               {200, 200, 50, true},
		"a master without limit":  {0, 0, 50, true},
		"lowered, but not as far": {200, 80, 50, true},
		"lowered":                 {200, 50, 50, false},
		"raised":                  {100, 200, 100, false},
		"a full cache":            {100, 100, 100, false},
		"smaller, with room":      {200, 200, 110, false},
		"an heir without limit":   {100, 100, 0, false},
	} {
		successor := Seen("b:1", nodeinfo.Status{Memory: nodeinfo.Memory{Used: 120, NotCounted: 19, Max: c.successor}})
		if err := (Restart{1: c.next}).CheckSuccessor(1, nodeinfo.Memory{Max: c.running}, successor); (err != nil) != c.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestMigrationTellsTheWorstCaseFromTheExpectedOne(t *testing.T) {
	for share, worstCase := range map[float64]bool{0: true, 0.35: true, 0.9: false} {
		halfFull := nodeinfo.Status{Memory: nodeinfo.Memory{Used: 55, Max: 100}}
		from, to := &Server{Status: halfFull, Slots: 300}, &Server{Status: halfFull, Slots: 300}
		found := Migration([]*Server{from, to}, []Flow{{From: from, To: to, Slots: 100, KeyShare: share}})
		if len(found) == 0 || found[0].Kind != MayExceedMaxmemory || found[0].WorstCase != worstCase {
			t.Errorf("with %v of the keys: %#v", share, found)
		}
	}
}

func TestMigrationTellsGraveFindingsFromWarnings(t *testing.T) {
	halfFull := nodeinfo.Memory{Used: 55, Max: 100}
	for name, c := range map[string]struct {
		flow   Flow
		target func(*Server)
		want   Kind
		grave  bool
	}{
		"most keys":         {Flow{Slots: 1, KeyShare: 0.9, Counted: true}, func(s *Server) { s.Memory = halfFull }, MayExceedMaxmemory, true},
		"most slots":        {Flow{Slots: 290}, func(s *Server) { s.Memory = halfFull }, MayExceedMaxmemory, true},
		"empty slots":       {Flow{Slots: 290, Counted: true}, func(s *Server) { s.Memory = halfFull }, MayExceedMaxmemory, false},
		"a small machine":   {Flow{Slots: 300}, func(s *Server) { s.Memory.System = 50 }, ExceedsSystemMemory, true},
		"no AOF":            {Flow{Slots: 1}, func(s *Server) { s.Settings.Durability = Snapshots }, WeakerPersistence, true},
		"asynchronous":      {Flow{Slots: 1}, func(s *Server) { s.Group.On = false }, AsynchronousTarget, true},
		"misplaced keys":    {Flow{Slots: 1, Strays: true}, func(s *Server) { s.Group.On = false }, AsynchronousTarget, false},
		"a silent target":   {Flow{Slots: 1}, func(s *Server) { *s = Server{} }, "", false},
		"the same settings": {Flow{Slots: 1}, func(*Server) {}, "", false},
	} {
		to := &Server{Slots: 300, Answered: true, Settings: Settings{Durability: AppendOnly}}
		to.Group.On = true
		from := *to
		from.Memory = halfFull
		c.target(to)
		c.flow.From, c.flow.To = &from, to
		found := append(Migration([]*Server{&from, to}, []Flow{c.flow}), Finding{})
		if !slices.ContainsFunc(found, func(f Finding) bool { return f.Kind == c.want && f.Grave == c.grave }) ||
			slices.ContainsFunc(found, func(f Finding) bool { return f.Kind != c.want && f.Grave }) {
			t.Errorf("%s: %#v", name, found)
		}
	}
}
