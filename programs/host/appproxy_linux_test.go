package host

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"kvorum/client/topology"
	"kvorum/internal/child"
	"kvorum/internal/need"
	"kvorum/internal/wait"
)

const appList = "list"

// application is a client library with its default settings.
type application struct {
	library string
	push    func(element string) error // appends to appList
	timeout time.Duration              // after which the library gives up on a reply; 0 for never
}

func goRedis(t *testing.T, url string) *redis.Client {
	options, err := redis.ParseURL(url)
	must(t, err)
	c := redis.NewClient(options)
	t.Cleanup(func() { c.Close() })
	return c
}

func scriptedApplication(t *testing.T, library, interpreter, script, url string) application {
	cmd := exec.CommandContext(t.Context(), interpreter, script, url, appList)
	cmd.Stderr = os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	must(t, errors.Join(inErr, outErr, cmd.Start()))
	t.Cleanup(func() { _ = cmd.Wait() }) // it is killed
	results := bufio.NewReader(out)
	return application{library: library, push: func(element string) error {
		fmt.Fprintln(in, element)
		if result, err := results.ReadString('\n'); result != "ok\n" {
			return errors.Join(errors.New(strings.TrimSpace(result)), err)
		}
		return nil
	}}
}

// startApplications returns a connected client of each library.
func startApplications(t *testing.T, url string) []application {
	c := goRedis(t, url)
	all := []application{
		{"go-redis", func(element string) error { return c.RPush(t.Context(), appList, element).Err() }, c.Options().ReadTimeout},
		scriptedApplication(t, "redis-py", "/usr/bin/python3", "testdata/defaults.py", url), // only Debian's Python has Debian's modules
	}
	if os.Getenv("KVORUM_NO_NODE") == "" {
		need.File(t, "../../test/interop/node/node_modules/ioredis")
		all = append(all, scriptedApplication(t, "ioredis", need.Program(t, "node"), "../../test/interop/node/defaults.mjs", url))
	}
	for _, a := range all {
		must(t, a.push("before"))
	}
	return all
}

// startAppProxy installs and runs the proxy for application hosts. It gets an address of the fleet, and long timeouts for a busy machine.
func (f *fleet) startAppProxy(p *project) (address string) {
	t, s, etc := f.t, p.appProxy(), directory{path: root(filepath.Join(f.dir, appProxyDir)).etc("")}
	must(t, os.CopyFS(etc.path, os.DirFS(filepath.Join(f.dir, "shop", appProxyDir))))
	s.host = f.subnet + ".100"
	must(t, etc.copyTo(etc, []file{{Name: s.file()}}, `listen: "127.0.0.1`, `listen: "`+s.host, "timeout: 15000", "timeout: 180000"))
	cmd := kvorum("proxy", filepath.Join(etc.path, s.file()))
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	must(t, cmd.Start())
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() }) // however it ends
	must(t, eventually(func() error { closed, _ := new(machine).probe([]service{s}); return errors.Join(closed...) }))
	return s.address()
}

func TestAppProxyHidesASilentHostFromLibraries(t *testing.T) {
	need.Long(t)
	need.File(t, "/usr/lib/python3/dist-packages/redis")
	t.Parallel()
	for _, args := range []string{"cluster --async", "sentinel"} {
		t.Run(args, func(t *testing.T) {
			f := newFleet(t)
			must(t, errors.Join(topology.AskAll(f.init(args), (*fakeHost).install)...))
			var p project
			must(t, directory{path: filepath.Join(f.dir, "shop")}.readJSON(projectFile, &p))
			address := f.startAppProxy(&p)
			for credentials, refusal := range map[string]string{"": "NOAUTH", "app:wrong@": "WRONGPASS"} {
				if err := goRedis(t, "redis://"+credentials+address).Get(t.Context(), "k").Err(); !redis.HasErrorPrefix(err, refusal) {
					t.Errorf("have %v, want %s", err, refusal)
				}
			}

			admin := &session{machine: machine{root: f.hosts[0].root}, manifest: f.hosts[0].manifest}
			defer admin.disconnect()
			must(t, admin.authenticate(directory{path: f.hosts[0].source}))
			url := "redis://app:" + p.Passwords.App + "@" + address
			f.writeThroughSilence(admin, url)
			checkPubSub(t, goRedis(t, url+"?read_timeout=1m"))
		})
	}
}

func checkPubSub(t *testing.T, c *redis.Client) {
	subscription := c.Subscribe(t.Context(), "news")
	defer subscription.Close()
	messages := subscription.Channel()
	wait.For(t, "a message", func() bool { return c.Publish(t.Context(), "news", "hello").Err() == nil && len(messages) > 0 })
}

// replicasOfList returns the host with the master of appList, and the replicas that have the list.
func replicasOfList(t *testing.T, admin *session) (host string, replicas []service) {
	wait.For(t, "a master and a replica with the list", func() bool {
		host, replicas = "", nil
		for _, a := range admin.survey(admin.all(dataServer)) {
			switch {
			case a.err != nil || a.Keys() == 0:
			case a.IsMaster():
				host = a.host
			default:
				replicas = append(replicas, a.service)
			}
		}
		return host != "" && len(replicas) > 0
	})
	return host, replicas
}

// writeThroughSilence stops all processes of the master's host. The first writes are sent there, and may fail. Later ones must not.
func (f *fleet) writeThroughSilence(admin *session, url string) {
	t, observer := f.t, goRedis(f.t, url+"?read_timeout=1m")
	first, later := startApplications(t, url), startApplications(t, url)
	host, replicas := replicasOfList(t, admin)
	for _, cmd := range f.hosts[admin.index(host)].running {
		must(t, child.Pause(cmd.Process.Pid))
	}

	var writers sync.WaitGroup
	var resumed atomic.Bool
	silent := time.Now()
	for _, a := range first {
		writers.Go(func() {
			t.Logf("%s: the write to the silent master has the result %v", a.library, a.push("ambiguous"))
			resumed.Store(true)
			a.pushOnce(t, observer, "next", silent)
		})
	}
	wait.For(t, "that the proxy notices the silence", func() bool {
		return resumed.Load() || !strings.Contains(observer.Info(t.Context(), "proxy").Val(), "stalled_connections:0")
	})
	for _, a := range later {
		writers.Go(func() { a.pushOnce(t, observer, "held", silent) })
	}
	defer writers.Wait()
	wait.For(t, "the promotion", func() bool { return slices.ContainsFunc(admin.survey(replicas), answer.IsMaster) })
	t.Logf("promotion after %.2f s", time.Since(silent).Seconds())
}

// pushOnce expects that a write succeeds and is executed once, unless the library's own timeout runs out.
func (a application) pushOnce(t *testing.T, observer *redis.Client, what string, silent time.Time) {
	element, began := a.library+": the "+what+" write", time.Now()
	err := a.push(element)
	t.Logf("%s has ended after %.2f s", element, time.Since(silent).Seconds())
	if a.timeout > 0 && time.Since(began) >= a.timeout {
		return
	}
	positions, readErr := observer.LPosCount(t.Context(), appList, element, 0, redis.LPosArgs{}).Result()
	if err != nil || len(positions) != 1 {
		t.Errorf("%s was executed %d times: %v", element, len(positions), errors.Join(err, readErr))
	}
}
