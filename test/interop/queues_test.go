package interop

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/child"
	"kvorum/internal/need"
	"kvorum/internal/wait"
	"kvorum/test/cluster"
	"kvorum/test/deploy"
	"kvorum/test/peer"
	"kvorum/test/sentineltest"
	"kvorum/test/talk"
)

// queueApp is a process with a worker of a job queue. It enqueues a job for each line of its input, and prints "done NAME" for each job
// that the worker has finished.
type queueApp struct {
	library string
	process *child.Process
	input   io.Writer
	log     *child.Log
}

// queueLibraries return the commands that run the applications. prefix begins all keys; "" leaves the library's default.
var queueLibraries = map[string]func(t *testing.T, port, prefix string) *exec.Cmd{
	"BullMQ": func(t *testing.T, port, prefix string) *exec.Cmd {
		return exec.Command(node(t), filepath.Join("node", "bullmq-worker.mjs"), port, prefix)
	},
	"Celery": func(t *testing.T, port, prefix string) *exec.Cmd {
		need.File(t, "/usr/lib/python3/dist-packages/celery")
		return exec.Command("/usr/bin/python3", filepath.Join("queues", "celery_app.py"), port, prefix) // only Debian's Python has Debian's modules
	},
	"Sidekiq": func(t *testing.T, port, _ string) *exec.Cmd {
		need.File(t, "/usr/bin/sidekiq")
		cmd := exec.Command("/usr/bin/sidekiq", "--concurrency", "2", "--require", "./queues/sidekiq_app.rb")
		cmd.Env = append(os.Environ(), "REDIS_URL=redis://127.0.0.1:"+port)
		return cmd
	},
}

// startQueues runs the applications of some libraries until the end of the test. A skipped subtest says why one is left out.
func startQueues(t *testing.T, port int, prefix string, libraries ...string) (apps []*queueApp) {
	for _, library := range libraries {
		var cmd *exec.Cmd
		t.Run(library, func(t *testing.T) { cmd = queueLibraries[library](t, strconv.Itoa(port), prefix) })
		if cmd == nil {
			continue
		}
		a := &queueApp{library: library, log: &child.Log{}}
		var err error
		if a.input, err = cmd.StdinPipe(); err != nil {
			t.Fatal(err)
		}
		if a.process, err = child.Start(cmd, a.log); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = a.process.Kill() // fails if the process has ended
			if t.Failed() {
				t.Logf("%s:\n%s", library, a.log.Tail())
			}
		})
		apps = append(apps, a)
	}
	if len(apps) == 0 {
		t.Skip("no library is installed")
	}
	return apps
}

// work gives each application some jobs, and waits until its worker has finished them.
func work(t *testing.T, apps []*queueApp, jobs ...string) {
	t.Helper()
	for _, a := range apps {
		_, _ = io.WriteString(a.input, strings.Join(jobs, "\n")+"\n") // the wait below notices a process that has ended
	}
	for _, a := range apps {
		for _, job := range jobs {
			wait.For(t, a.library+" finishes the job "+job, func() bool {
				if !a.process.Alive() {
					t.Fatalf("%s has exited", a.library)
				}
				return strings.Contains(a.log.Text(), "done "+job+"\n")
			})
		}
	}
}

// workThroughFailover lets the applications work, kills their master while the workers are idle, and lets them work again.
func workThroughFailover(t *testing.T, apps []*queueApp, master, replica *peer.Server, promote func()) {
	work(t, apps, "one", "two")
	atMaster, atReplica := talk.Dial(t, master), talk.Dial(t, replica)
	number := func(c talk.Caller, field string) int {
		n, _ := strconv.Atoi(infoField(string(c.Must("INFO").Str), field))
		return n
	}
	wait.For(t, "that the workers are idle, and the replica has all writes", func() bool {
		if len(atMaster.Must("KEYS", "*unacked").Elems) > 0 { // Celery blocks for its next task before it has acknowledged the last one
			return false
		}
		return number(atReplica, "master_repl_offset") >= number(atMaster, "master_repl_offset") && number(atMaster, "blocked_clients") >= len(apps)
	})
	if err := master.Kill(); err != nil {
		t.Fatal(err)
	}
	promote()
	// The proxy has disconnected Celery's subscriber, so Celery drops its BRPOP too, with any job that arrives in that moment.
	for _, a := range apps {
		wait.For(t, "Celery has connected again", func() bool { return a.library != "Celery" || strings.Count(a.log.Text(), "connected\n") >= 2 })
	}
	work(t, apps, "three", "four")
}

// With a hash tag as their key prefix, BullMQ and Celery work on a cluster and survive the death of their master.
func TestJobQueuesSurviveAFailoverInACluster(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(t *testing.T, c *cluster.Cluster) (port int){
		"proxy":              func(t *testing.T, c *cluster.Cluster) int { return proxyOfCluster(t, c).port },
		"cluster-plain-port": addNodeWithPlainPort,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster.Start(t, "kk", "k", "--cluster-node-timeout", "600000")
			apps := startQueues(t, open(t, c), "{b}", "BullMQ", "Celery") // the first master has the tag b
			workThroughFailover(t, apps, c.Masters[0].Server, c.Replicas[0].Server, func() { c.Replicas[0].Must("CLUSTER", "FAILOVER", "TAKEOVER") })
		})
	}
}

// addNodeWithPlainPort adds a node without slots to a cluster, and returns its cluster-plain-port.
func addNodeWithPlainPort(t *testing.T, c *cluster.Cluster) (port int) {
	port = peer.ReservePort(t)
	n := cluster.StartNode(t, true, "--cluster-node-timeout", "600000", "--cluster-plain-port", strconv.Itoa(port))
	for _, other := range c.Nodes() {
		n.Join(other.Node)
	}
	deploy.AwaitSettled(t, append(c.Nodes(), n)...)
	return port
}

// Behind a proxy for one master under Sentinels, all three libraries work with their default keys, Celery with chords.
func TestJobQueuesSurviveAFailoverBySentinels(t *testing.T) {
	t.Parallel()
	r := sentineltest.Start(t, sentineltest.Plan{Sentinels: "k", Masters: []string{"kk"}, MasterLines: []string{"down-after-milliseconds 600000"}})
	sentinel, master, replica := r.Sentinels[0], r.Nodes[0][0], r.Nodes[0][1]
	s := startProxy(t, []*peer.Server{master.Server}, fmt.Sprintf("sentinels: %s:%d", sentinel.Host, sentinel.Port),
		"servers:", fmt.Sprintf(" - %s:%d:1 %s", master.Host, master.Port, sentineltest.Name(0)))
	apps := startQueues(t, s.port, "", "BullMQ", "Celery", "Sidekiq")
	workThroughFailover(t, apps, master.Server, replica.Server, func() {
		sentinel.Ask("SENTINEL", "SET", sentineltest.Name(0), "down-after-milliseconds", "500")
		r.AwaitSwitch(0, master)
	})
}
