package handover

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/base/rng"
)

// replicas are the addresses of the other nodes of a shard.
var replicas = []string{"10.0.0.2:1", "10.0.0.3:1"}

// server is a master that hands over, with the servers around it. A seed decides what works.
type server struct {
	t         *testing.T
	seed      uint64
	rnd       *rng.Rand
	m         *Machine
	now       int64
	view      View
	todo      []func() Event
	links     map[LinkID]bool
	paused    bool
	asked     bool // somebody was asked to take over, and may do so
	unchecked bool // a Sentinel that does not ask this master was asked while clients could write, or replicas lacked data
	over      bool
	reason    string
	trace     []string
}

func (s *server) fail(format string, args ...any) {
	s.t.Helper()
	s.t.Fatalf("seed %d: %s\n%s", s.seed, fmt.Sprintf(format, args...), strings.Join(s.trace, "\n"))
}

// works reports whether something works, as it does most of the time.
func (s *server) works() bool { return s.rnd.Intn(5) > 0 }

// take begins what the machine wants.
func (s *server) take(theirs bool) {
	for _, out := range s.m.Take() {
		s.trace = append(s.trace, fmt.Sprintf("%d %T%+v", s.now, out.Do, out.Do))
		if s.over {
			s.fail("the machine goes on after its end")
		}
		switch a := out.Do.(type) {
		case Done:
			s.over, s.reason = true, a.Reason
		case HangUp:
			delete(s.links, a.Link)
		case Resume:
			s.paused = false
		case Follow:
			s.view.IsReplica = true
		case Pause:
			if !s.view.HasReplicas {
				s.fail("clients have to wait although no replica could take over")
			}
			s.todo = append(s.todo, func() Event { s.paused = true; return Replied{} })
		case Failover:
			s.todo = append(s.todo, func() Event {
				if !s.works() {
					return Broken{Reason: "no replica"}
				}
				s.asked, s.view.FailingOver = true, true
				return Replied{}
			})
		case Connect:
			s.todo = append(s.todo, func() Event {
				if !s.works() {
					return Broken{Reason: "refused"}
				}
				s.links[a.Link] = true
				return Connected{Link: a.Link, Ours: !theirs}
			})
		case Ask:
			s.todo = append(s.todo, func() Event { return s.answer(a, theirs) })
		}
	}
}

func (s *server) answer(a Ask, theirs bool) Event {
	switch {
	case !s.links[a.Link]:
		s.fail("a question on a connection that is closed")
	case !s.works():
		return Broken{Reason: "closed"}
	case !s.works():
		return Replied{Text: []string{"ERR no", "INPROG", "NOGOODSLAVE"}[s.rnd.Intn(3)], IsError: true}
	case a.Words[1] == "GET-MASTER-ADDR-BY-NAME":
		if s.works() {
			return Replied{Host: "10.0.0.1", Port: 1}
		}
		return Replied{Host: "10.0.0.2", Port: 2}
	case theirs && a.Words[0] == "SENTINEL" && (!s.paused || !s.view.InStep):
		s.unchecked = true
	}
	s.asked = true
	return Replied{Text: "OK"}
}

// change lets the world change the server.
func (s *server) change() {
	s.now += int64(s.rnd.Intn(20))
	if s.rnd.Intn(10) == 0 {
		s.view.HasReplicas, s.view.InStep = true, s.view.HasReplicas
	}
	if s.view.Shard.Joining && s.rnd.Intn(100) == 0 {
		s.view.Shard = Shard{Replicas: replicas[:s.rnd.Intn(3)]}
	}
	if s.asked && s.rnd.Intn(20) == 0 {
		s.view.IsReplica = s.works() || s.view.IsReplica
		s.view.FailingOver = false
	}
	for i := range s.view.Sentinels {
		if s.view.IsReplica && s.rnd.Intn(20) == 0 {
			s.view.Sentinels[i].ConfigEpoch = 6
		}
	}
}

// Whatever fails, a handover ends when it is to, it leaves a master that takes writes unless another server is the master, and
// a Sentinel that promotes replicas without asking is told to do so only when they have everything.
func TestHandoversEnd(t *testing.T) {
	ends := map[bool]int{}
	for seed := uint64(1); seed <= 3000; seed++ {
		s := &server{t: t, seed: seed, rnd: rng.New(seed), m: New(), now: 1, links: map[LinkID]bool{}}
		switch seed % 3 {
		case 0:
			s.m = NewNode()
			s.view.Shard = Shard{Replicas: replicas[:s.rnd.Intn(3)], Joining: s.works()}
		case 1:
			for i := range 1 + s.rnd.Intn(2) {
				s.view.Sentinels = append(s.view.Sentinels,
					Sentinel{IP: "10.0.0.9", Port: i, Master: "m", MasterHost: "10.0.0.1", MasterPort: 1, ConfigEpoch: 5})
			}
		}
		theirs := seed%2 == 0
		end := int64(s.rnd.Intn(20_000))
		s.m.Begin(s.now, end, s.view)
		s.take(theirs)
		for stopped := false; !s.over; s.take(theirs) {
			s.change()
			switch {
			case len(s.todo) > 0:
				job := s.todo[0]
				s.todo = s.todo[1:]
				e := job()
				s.trace = append(s.trace, fmt.Sprintf("%d   %T%+v", s.now, e, e))
				s.m.Step(s.now, s.view, e)
			case s.now > end && !stopped:
				stopped = true
				s.m.Step(s.now, s.view, Stopped{})
			case stopped:
				s.fail("H2: the handover goes on")
			default:
				s.m.Tick(s.now, s.view)
			}
		}
		switch {
		case s.paused:
			s.fail("H1: clients cannot write")
		case s.unchecked:
			s.fail("a Sentinel may promote a replica without all data")
		case len(s.links) > 0:
			s.fail("connections are open")
		case s.reason == "" && !s.view.IsReplica:
			s.fail("the handover has succeeded, but nobody has taken over")
		}
		ends[s.reason == ""]++
	}
	if ends[true] < 500 || ends[false] < 500 {
		t.Errorf("%d handovers succeed and %d fail: the test does not see both often enough", ends[true], ends[false])
	}
}
