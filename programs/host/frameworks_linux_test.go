package host

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/internal/child"
	"kvorum/internal/need"
	"kvorum/internal/wait"
	"kvorum/programs/cmdline/link"
)

// frameworkCommand returns an application that prints "done 42". master is "" unless the URL is a Sentinel's.
func frameworkCommand(t *testing.T, framework, url, master string) *exec.Cmd {
	switch framework {
	case "celery", "rq":
		need.File(t, "/usr/lib/python3/dist-packages/"+framework)
		return exec.Command("/usr/bin/python3", "testdata/frameworks.py", framework, url, master)
	case "sidekiq":
		cmd := exec.Command(need.Program(t, "sidekiq"), "--concurrency", "1", "--require", "./testdata/sidekiq_job.rb")
		cmd.Env = append(os.Environ(), "REDIS_URL="+url, "MASTER="+master)
		return cmd
	}
	if os.Getenv("KVORUM_NO_NODE") != "" {
		t.Skip("KVORUM_NO_NODE is set")
	}
	need.File(t, "../../test/interop/node/node_modules/"+framework)
	return exec.Command(need.Program(t, "node"), "../../test/interop/node/frameworks.mjs", framework, url, master)
}

func TestFrameworksRunAsAppUnderSentinels(t *testing.T) {
	need.Long(t)
	f := newFleet(t)
	f.unedited = true
	must(t, installAtOnce(f.init("sentinel")))
	a, ca := f.hosts[0], filepath.Join(f.dir, "shop", authorityCert)
	app, err := link.ReadFile(filepath.Join(f.dir, "shop", appConnectionFile))
	must(t, err)
	urlOf := func(offset int) string {
		return fmt.Sprintf("rediss://app:%s@%s:%d", app.Password, a.Host, a.Port+offset)
	}

	for _, way := range []struct{ name, url, master string }{{"directly", urlOf(sentinelOffset), a.Name}, {"through the proxy", urlOf(proxyOffset), ""}} {
		for _, framework := range []string{"celery", "rq", "sidekiq", "bullmq", "socket.io"} {
			t.Run(framework+" "+way.name, func(t *testing.T) {
				cmd := frameworkCommand(t, framework, way.url, way.master)
				cmd.Env = append(cmd.Environ(), "SSL_CERT_FILE="+ca, "NODE_EXTRA_CA_CERTS="+ca)
				var log child.Log
				p, err := child.Start(cmd, &log)
				must(t, err)
				done := func() bool { return strings.Contains(log.Text(), "done 42\n") }
				defer func() {
					_ = p.Kill() // fails if the process has exited
					if !done() {
						t.Error(log.Tail())
					}
				}()
				wait.For(t, "the result", func() bool { return done() || !p.Alive() })
			})
		}
	}

	// What Spring Session needs, once it does not use CONFIG.
	must(t, a.tool("shared set %s config notify-keyspace-events Egx", a.seeds()[0]))
	for _, offset := range []int{0, proxyOffset} {
		a.expect(offset, "SUBSCRIBE __keyevent@0__:del __keyevent@0__:expired", "<nil>")
		a.expect(offset, "PSUBSCRIBE spring:session:event:0:created:*", "<nil>")
	}
	for _, command := range []string{"PUBLISH __sentinel__:hello x", "CONFIG GET masterauth", "ACL LIST", "SHARED DUMP", "MONITOR", "CLIENT KILL ID 1"} {
		if v, err := a.admin().at(a.address())(strings.Fields("ACL DRYRUN app " + command)...); !strings.Contains(string(v.Str), "no permissions") {
			t.Errorf("%s: %s, %v", command, v.Str, err)
		}
	}
}
