//go:build portable

package lab

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
)

// The sweep of tools: each operation, with a failover before each of its commands that changes something. It must end safely, or say
// how to continue, and continuing must work. No acknowledged write is lost, and the deployment is healthy afterwards.

// operation is a line of the sweep.
type operation struct {
	name, args string
	prepare    func(*Lab) task
	shards     []string       // hash tags: the master of one of them is replaced
	commands   map[string]int // before which that happens, and how often the operation sends each
}

// task is an operation in one deployment.
type task struct {
	run    func() error
	resume func(refusal string) error // does what the refusal says; nil if that is to run the command again
	isDone func() bool
}

var operations = []operation{
	// Before its second INFO, del-node is between two polls of the node.
	{"del-node", "cluster", deleteReplica, shardTags, map[string]int{"INFO": 5, "CLUSTER RESET": 1, "CLUSTER FORGET": 8}},
	{"drain", "cluster", drainMaster, shardTags[:2], map[string]int{"CLUSTER MIGRATESLOTS": 2}},
	{"spread", "cluster", spreadMasters, shardTags, map[string]int{"CLUSTER FAILOVER": 1}},
	{"site switchover", "cluster" + secondSite, switchSites, shardTags[1:2], map[string]int{"CLUSTER SITE ACTIVE": 9, "CLUSTER FAILOVER": 3, "CLUSTER SITE STANDBY": 9}},
	{"host restart", "cluster", restartHost, shardTags[:2], map[string]int{"CLUSTER AVOID": 3, "CLUSTER FAILOVER": 2}},
	{"host restart with Sentinels", "sentinel", restartHost, shardTags[:1], map[string]int{"SENTINEL FAILOVER": 1}},
}

// replacements are the ways in which a master loses its role.
var replacements = map[string]func(master *Service, replicas []*Service){
	"planned": handOver,
	"crash": func(master *Service, replicas []*Service) {
		Kill(master)
		for end := time.Now().Add(3 * time.Second); time.Now().Before(end) && !slices.ContainsFunc(replicas, (*Service).IsMaster); {
			time.Sleep(restartDelay)
		}
		master.Start() // a group of two elects nobody without it
	},
}

// operationSample has the rows that always run.
var operationSample = []string{
	"del-node/INFO 2/planned b",
	"del-node/CLUSTER RESET 1/planned b",
	"del-node/CLUSTER FORGET 2/crash c",
	"drain/CLUSTER MIGRATESLOTS 1/crash b",
	"spread/CLUSTER FAILOVER 1/crash b",
	"host restart with Sentinels/SENTINEL FAILOVER 1/planned b",
}

// readOnly matches the commands of the tools that need no row.
var readOnly = regexp.MustCompile(`^(AUTH|HELLO|PING|INFO|ROLE|DBSIZE|CONFIG GET|ACL LIST|CLIENT (LIST|SETNAME)|` +
	`CLUSTER (NODES|INFO|MYID|MYSHARDID|COUNTKEYSINSLOT|GETSLOTMIGRATIONS|SITE NODES)|SENTINEL (MYID|MASTERS?|REPLICAS|SENTINELS|GET-MASTER-ADDR-BY-NAME))\b`)

// isCommand reports whether a line is a command of the table. One that changes something may have further arguments.
func isCommand(line, command string) bool {
	return line == command || strings.HasPrefix(line, command) && !readOnly.MatchString(line)
}

// saysHowToContinue matches the end of a tool's output.
const saysHowToContinue = `again|Nothing was stopped`

// operationPauseMax allows for min-sync-restart-wait. A shard needs that if its master crashes in the millisecond after a member has left,
// before the other replica has heard of it.
const operationPauseMax = 35 * time.Second

func TestOperations(t *testing.T) {
	sampled := 0
	for _, op := range operations {
		if *percent > 0 {
			t.Run(op.name+"/undisturbed", func(t *testing.T) { Run(t, op.checkCommands) })
		}
		for _, d := range op.disturbances() {
			name := fmt.Sprintf("%s/%s %d/%s %s", op.name, d.command, d.nth, d.replacement, strings.Trim(d.shard, "{}"))
			if slices.Contains(operationSample, name) {
				sampled++
			} else if !isChosen(name) {
				continue
			}
			t.Run(name, func(t *testing.T) { Run(t, func(l *Lab) { op.disturb(l, d) }) })
		}
	}
	if sampled != len(operationSample) {
		t.Error("the sample names a row that does not exist")
	}
}

// disturbance replaces the master of a shard before the nth of some commands.
type disturbance struct {
	command            string
	nth                int
	replacement, shard string
}

func (op operation) disturbances() (list []disturbance) {
	for _, command := range slices.Sorted(maps.Keys(op.commands)) {
		for i := range op.commands[command] {
			for _, replacement := range slices.Sorted(maps.Keys(replacements)) {
				for _, shard := range op.shards {
					list = append(list, disturbance{command, i + 1, replacement, shard})
				}
			}
		}
	}
	return list
}

// checkCommands keeps the table complete.
func (op operation) checkCommands(l *Lab) {
	sent := map[string]int{}
	op.try(l, func() func(string) {
		return func(line string) {
			for command := range op.commands {
				if isCommand(line, command) {
					sent[command]++
					return
				}
			}
			if !readOnly.MatchString(line) {
				sent[line]++
			}
		}
	})
	if !maps.Equal(sent, op.commands) {
		l.Errorf("the operation has sent %v, and its line in the table says %v", sent, op.commands)
	}
}

func (op operation) disturb(l *Lab, d disturbance) {
	sent, change := 0, ""
	failed := op.try(l, func() func(string) {
		master := l.masterOf(d.shard)
		members := append(master.replicas(), master)
		return func(line string) {
			if !readOnly.MatchString(line) {
				change = line
			}
			if !isCommand(line, d.command) {
				return
			}
			sent++
			if sent == d.nth {
				l.Note("BEGIN: %s failover before %s", d.replacement, line)
				master := l.masterOf(d.shard)
				replacements[d.replacement](master, filter(members, (*Service).mayBePromoted))
				l.Note("END: failover")
			}
		}
	})
	if failed && d.replacement == "planned" && readOnly.MatchString(d.command) && change != "" {
		l.Errorf("the operation could have seen the failover, but has failed only after sending %s", change)
	}
	if sent < d.nth {
		l.Errorf("the operation has sent %s only %d times", d.command, sent)
	}
}

// try runs and checks the operation. The hook gets the commands of its first attempt, one at a time; failed is about that attempt.
func (op operation) try(l *Lab, newHook func() func(line string)) (failed bool) {
	l.Deploy(op.args+" --sync --no-tls", "cluster-spread-delay 0", "repl-diskless-sync-delay 0")
	l.Await(l.Settled)
	task := op.prepare(l)
	writes := l.startLedger()

	var turn sync.Mutex
	hook := newHook()
	l.BeforeCommand(func(command []string) {
		turn.Lock()
		defer turn.Unlock()
		hook(strings.ToUpper(strings.Join(command, " ")))
	})
	err := task.run()
	l.BeforeCommand(func([]string) {})

	ended := time.Now()
	writes.awaitWrites()
	if pause := time.Since(ended); pause > operationPauseMax {
		l.Errorf("writes have resumed only %v after the operation", pause)
	}
	if err != nil {
		l.Note("the operation has failed: %v", err)
		lines := strings.Split(strings.TrimSpace(err.Error()), "\n")
		refusal := strings.Join(lines[max(0, len(lines)-2):], "\n")
		if err := mismatch(refusal, saysHowToContinue); err != nil {
			l.Errorf("%v", err)
		}
		time.Sleep(5 * time.Second) // the operator reads
		if task.resume != nil {
			l.Must(task.resume(refusal))
		} else {
			l.Must(task.run())
		}
	}
	l.until("the operation has its effect", task.isDone)
	writes.close()
	l.Await(l.Settled)
	return err != nil
}

func (l *Lab) command(format string, args ...any) func() error {
	return func() error { _, err := l.Tool(format, args...); return err }
}

// deleteReplica removes the replica that a planned failover of the first shard promotes.
func deleteReplica(l *Lab) task {
	gone := l.masterOf(shardTags[0]).replicas()[0]
	id := gone.id()
	run := l.command("cluster del-node %s %s", l.masterOf(shardTags[2]), id)
	return task{
		run: run,
		resume: func(string) error {
			if gone == l.masterOf(shardTags[0]) {
				handOver(gone, gone.replicas())
				l.Await(l.Settled)
			}
			return run()
		},
		isDone: func() bool {
			knowing := filter(l.Services(), func(s *Service) bool { return strings.Contains(s.ask("CLUSTER NODES"), id) })
			if len(knowing) > 1 || strings.Count(gone.ask("CLUSTER NODES"), "\n") > 1 || l.masterOf(shardTags[0]).Info().Group.Size != 2 {
				return false
			}
			gone.Stop() // the others are to settle without it
			return true
		},
	}
}

func drainMaster(l *Lab) task {
	master, entrance := l.masterOf(shardTags[0]), l.masterOf(shardTags[2])
	members := append(master.replicas(), master)
	return task{
		run: l.command("cluster drain %s %s", entrance, master.id()),
		resume: func(refusal string) error {
			return l.command("cluster drain %s %s %s", entrance, master.leader().id(), regexp.MustCompile("--resume").FindString(refusal))()
		},
		isDone: func() bool {
			return !slices.ContainsFunc(members, func(s *Service) bool { return s.table().Myself().Slots.Len() > 0 })
		},
	}
}

func spreadMasters(l *Lab) task {
	master := l.masterOf(shardTags[0])
	handOver(master, master.replicas())
	l.Await(l.Settled)
	return task{run: l.command("cluster spread %s", master), isDone: l.isSpread}
}

func switchSites(l *Lab) task {
	west := l.Hosts[3:]
	west[0].awaitStatus(0, "promotable now")
	misfit := func(s *Service) bool { return s.Info().Site.IsStandby() == slices.Contains(west, s.Host) }
	return task{
		run:    l.command("cluster site switchover %s", west[0].Address()),
		isDone: func() bool { return !slices.ContainsFunc(l.Services(), misfit) },
	}
}

func restartHost(l *Lab) task {
	h := l.masterOf(shardTags[0]).Host
	before := map[*Service]*instance{}
	for _, s := range h.Services() {
		before[s] = s.running()
	}
	return task{
		run: func() error { return h.Run("restart") },
		isDone: func() bool {
			return !slices.ContainsFunc(h.Services(), func(s *Service) bool { return !s.Running() || s.running() == before[s] })
		},
	}
}

func (s *Service) table() nodetable.Table {
	table, err := topology.AskNodes(s.Call)
	s.Host.lab.Must(err)
	return table
}

func (s *Service) replicas() []*Service {
	return filter(s.Host.lab.Services(Server), func(other *Service) bool { return other != s && other.Running() && other.leader() == s })
}

func (s *Service) mayBePromoted() bool { return !s.IsMaster() && !s.Info().Site.IsStandby() }

// handOver is a planned failover: in a cluster to the first of the replicas.
func handOver(master *Service, replicas []*Service) {
	if sentinels := master.Host.Services(Sentinel); len(sentinels) > 0 {
		sentinels[0].Must("SENTINEL", "FAILOVER", Name)
	} else {
		replicas[0].Must("CLUSTER", "FAILOVER")
	}
	awaitPromotion(replicas)
}

func awaitPromotion(replicas []*Service) {
	replicas[0].Host.lab.until("a replica is promoted", func() bool { return slices.ContainsFunc(replicas, (*Service).IsMaster) })
}
