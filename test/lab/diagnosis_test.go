//go:build portable

package lab

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/admin/survey"
	"kvorum/internal/need"
	"kvorum/programs/cmdline/link"
	"kvorum/programs/dashboard"
)

// The diagnosis of the dashboard, kvorum status and kvorum up, compared with what was done to a deployment.

const (
	diagnosedKeys = 60
	// outageError is how far the length of an outage may be off: its begin and its end are each seen at the next poll, and Sentinels list
	// the new master only when its replicas follow it.
	outageError = 2500 * ms
)

// onlooker keeps all overviews of a survey.
type onlooker struct {
	*Lab
	mu   sync.Mutex
	seen []*survey.Overview // since the present step began
}

// watch writes the keys, and surveys the deployment until stop is called.
func (l *Lab) watch(seeds ...*Service) (o *onlooker, stop func()) {
	l.Await(l.Settled)
	for i := range diagnosedKeys {
		served(l.Services(), "SET", fmt.Sprint("key:", i), "value")
	}
	time.Sleep(5 * time.Second) // the keys are on all disks

	var given link.Options
	var options survey.Options
	for _, s := range seeds {
		l.Must(given.Add(s.address()))
	}
	l.Must(dashboard.Aim(&options, &given))
	l.tools.running.Add(1)
	ctx, cancel := context.WithCancel(l.T.Context())
	s := survey.Start(ctx, options)
	o = &onlooker{Lab: l}
	var recorder sync.WaitGroup
	recorder.Go(func() {
		for ctx.Err() == nil {
			p, next := s.Overview()
			o.mu.Lock()
			o.seen = append(o.seen, p)
			o.mu.Unlock()
			select {
			case <-next:
			case <-ctx.Done():
			}
		}
	})
	time.Sleep(5 * time.Second)
	return o, func() {
		cancel()
		recorder.Wait()
		s.Wait()
	}
}

// truth is what has happened in a step.
type truth struct {
	events   []string      // about nodes and roles, in any order
	outage   time.Duration // 0 if all slots were served
	planned  bool          // no problem may be red
	flawless bool          // there may be no problem at all
	migrates bool          // keys are on two masters for a moment
	remains  string        // the key of the first problem afterwards; "" if there is none
}

// event describes an event about some services.
func (o *onlooker) event(key string, about ...*Service) string {
	for _, s := range about {
		key += " " + s.String()
	}
	return key
}

// step does something, and compares the diagnosis with the truth that it returns.
func (o *onlooker) step(name string, do func() truth) {
	o.T.Helper()
	o.Note("STEP: %s", name)
	o.mu.Lock()
	o.seen = o.seen[len(o.seen)-1:]
	beganMs := o.seen[0].AtMs
	o.mu.Unlock()
	want := do()
	time.Sleep(15 * time.Second)

	o.mu.Lock()
	defer o.mu.Unlock()
	last := o.seen[len(o.seen)-1]
	events := filter(last.Events, func(e survey.Event) bool { return e.AtMs > beganMs })
	var story strings.Builder
	for _, e := range slices.Backward(events) {
		fmt.Fprintf(&story, "\n%6d ms  %-4s  %v", e.AtMs-beganMs, e.Level, e.Says)
	}
	o.Note("DIAGNOSIS of %s, with an outage of %v:%s", name, want.outage, &story)
	if faults := append(o.compareEvents(events, want), o.compareOverviews(want)...); faults != nil {
		o.Errorf("%s: %s\nThe events:%s", name, strings.Join(faults, "\n"), &story)
	}
}

// isAboutHosts reports whether a problem is one of those that these tests rightly leave: masters share a host, or a host has no node.
func isAboutHosts(key string) bool {
	return key == "problem.placement.host" || key == "problem.change.missing"
}

func (o *onlooker) compareEvents(events []survey.Event, want truth) (faults []string) {
	var have []string
	var outages []time.Duration
	for _, e := range events {
		switch key, isEvent := strings.CutPrefix(e.Says.Key, "event."); {
		case key == "served":
			seconds, err := strconv.Atoi(e.Says.Args[0])
			o.Must(err)
			outages = append(outages, time.Duration(seconds)*time.Second)
		case key == "slots" || key == "well" || isAboutHosts(key):
		case isEvent:
			var about []*Service
			for _, address := range e.Says.Args {
				about = append(about, o.ServiceAt(address))
			}
			have = append(have, o.event(key, about...))
		case want.flawless || (want.planned && e.Level == survey.Bad) || e.Says.Key == "problem.cluster":
			faults = append(faults, "there was no such problem: "+e.Says.Error())
		}
	}
	slices.Sort(have)
	slices.Sort(want.events)
	if !slices.Equal(have, want.events) {
		faults = append(faults, fmt.Sprintf("have %q, want %q", have, want.events))
	}

	fits := len(outages) == 0 && want.outage < time.Second // it may fall between two polls
	if len(outages) == 1 && want.outage > 0 {
		fits = (outages[0] - want.outage).Abs() <= outageError
	}
	if !fits {
		faults = append(faults, fmt.Sprintf("the outages are %v, want %v", outages, want.outage))
	}
	return faults
}

func (o *onlooker) compareOverviews(want truth) (faults []string) {
	last := o.seen[len(o.seen)-1]
	counted := o.seen
	if want.migrates {
		counted = []*survey.Overview{last}
	}
	if at := slices.IndexFunc(counted, func(p *survey.Overview) bool { return p.Total.Keys != diagnosedKeys }); at >= 0 {
		faults = append(faults, fmt.Sprintf("%d keys after %d ms, want %d", counted[at].Total.Keys, counted[at].AtMs-o.seen[0].AtMs, diagnosedKeys))
	}
	remains := ""
	if problems := filter(last.Problems, func(p survey.Problem) bool { return !isAboutHosts(p.Says.Key) }); len(problems) > 0 {
		remains = problems[0].Says.Key
	}
	if remains != want.remains || last.Changing {
		faults = append(faults, fmt.Sprintf("the problems are %v, want %q", last.Problems, want.remains))
	}
	return faults
}

// replace times the failover that a function causes, and returns the new master and the events of its promotion.
func (o *onlooker) replace(master *Service, cause func(replicas []*Service)) (successor *Service, t truth) {
	replicas, began := master.replicas(), time.Now()
	cause(replicas)
	awaitPromotion(replicas)
	t.outage = time.Since(began)
	successor = filter(replicas, (*Service).IsMaster)[0]
	t.events = []string{o.event("promoted", successor, master)}
	for _, s := range filter(replicas, func(s *Service) bool { return s != successor }) {
		t.events = append(t.events, o.event("follows", s, successor))
	}
	return successor, t
}

func TestDiagnosisOfFailovers(t *testing.T) {
	variants := []string{"cluster --async", "cluster --sync", "sentinel --async", "sentinel --sync"}
	runEach(t, variants, func(l *Lab, args string) {
		if args != variants[0] {
			need.Long(l.T)
		}
		l.Deploy(args+" --no-tls", "cluster-spread-delay 0", "cluster-spread-first-delay 0")
		o, stop := l.watch(l.seeds()[0])
		defer stop()

		o.step("idle", func() truth { return truth{flawless: true} })
		if requests := o.newest().Total.Requests; l.isClustered() && requests != 0 { // Sentinels publish messages
			l.Errorf("an idle cluster has %d requests a second", requests)
		}

		o.step("planned failover", func() truth {
			master := l.masterOf("key:0")
			successor, t := o.replace(master, func(replicas []*Service) { handOver(master, replicas) })
			return truth{events: append(t.events, o.event("follows", master, successor)), flawless: true}
		})

		for _, fault := range []struct {
			name       string
			begin, end func(*Service)
		}{
			{"crash", func(s *Service) { Kill(s) }, (*Service).Start},
			{"hang", func(s *Service) { s.SetPaused(true) }, func(s *Service) { s.SetPaused(false) }},
		} {
			master := l.masterOf("key:0")
			var successor *Service
			o.step(fault.name, func() (t truth) {
				successor, t = o.replace(master, func([]*Service) { fault.begin(master) })
				t.remains = map[bool]string{true: "problem.down", false: "problem.replica.down"}[l.isClustered()]
				return t
			})
			o.step("return after the "+fault.name, func() truth {
				fault.end(master)
				l.Await(l.Settled)
				return truth{events: []string{o.event("back", master), o.event("follows", master, successor)}, planned: true}
			})
		}
	})
}

func (o *onlooker) newest() *survey.Overview {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.seen[len(o.seen)-1]
}

func TestDiagnosisOfAShardThatIsAddedAndRemoved(t *testing.T) {
	need.Long(t)
	Run(t, func(l *Lab) {
		settings := []string{"min-sync-replicas 1", "cluster-allow-replica-migration no"}
		masters, _ := l.form("ADE BDE CDE", settings...)
		entry := masters[0].address()
		o, stop := l.watch(masters[0])
		defer stop()
		added := l.lettered('F').startNode(settings...)
		replicas := []*Service{l.lettered('G').startNode(settings...), l.lettered('H').startNode(settings...)}

		o.step("add a master", func() truth {
			l.mustTool("cluster add-node %s %s", added.address(), entry)
			return truth{events: []string{o.event("joined", added)}, planned: true, remains: "problem.promise"}
		})
		o.step("add its replicas", func() (t truth) {
			for _, s := range replicas {
				l.mustTool("cluster add-node %s %s --replica --master-id %s", s.address(), entry, added.id())
				t.events = append(t.events, o.event("joined", s), o.event("follows", s, added))
			}
			t.planned = true
			return t
		})
		o.step("rebalance", func() truth {
			l.mustTool("cluster rebalance %s --use-empty-masters", entry)
			return truth{flawless: true, migrates: true}
		})
		o.step("drain", func() truth {
			l.mustTool("cluster drain %s %s", entry, added.id())
			return truth{flawless: true, migrates: true}
		})
		o.step("remove the shard", func() (t truth) {
			for _, s := range append(replicas, added) {
				l.mustTool("cluster del-node %s %s", entry, s.id())
				t.events = append(t.events, o.event("left", s))
				time.Sleep(4 * time.Second) // the operator types
			}
			t.planned = true
			return t
		})
	})
}

// Without Sentinels, an operator promotes a replica, and the old master returns.
func TestDiagnosisOfASplitBrain(t *testing.T) {
	Run(t, func(l *Lab) {
		l.Deploy("sentinel --async --no-tls")
		l.Await(l.Settled)
		each(l.Services(Sentinel), (*Service).Stop)
		for _, s := range l.Services(Server) {
			s.Configure("min-replicas-to-write 0")
			s.Must("CONFIG", "SET", "min-replicas-to-write", "0")
		}
		master := l.masterOf("key:0")
		o, stop := l.watch(master)
		defer stop()
		follow := func(s, master *Service) { s.Must("REPLICAOF", master.Host.Name, strconv.Itoa(master.Port)) }

		var successor *Service
		o.step("crash and promotion", func() (t truth) {
			successor, t = o.replace(master, func(replicas []*Service) {
				Kill(master)
				time.Sleep(10 * time.Second)
				replicas[0].Must("REPLICAOF", "NO", "ONE")
				follow(replicas[1], replicas[0])
			})
			t.remains = "problem.master.replaced"
			return t
		})
		o.step("return", func() truth {
			master.Start()
			return truth{events: []string{o.event("back", master)}, remains: "problem.split"}
		})
		if first := o.newest().Groups[0].Master; l.ServiceAt(first) != successor {
			l.Errorf("the first master is %s", first)
		}
		l.wantTool(1, "split brain", "status %s %s", master, successor)
		o.step("repair", func() truth {
			follow(master, successor)
			return truth{events: []string{o.event("follows", master, successor)}, planned: true}
		})
	})
}
