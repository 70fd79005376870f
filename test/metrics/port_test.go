package metrics

import (
	"fmt"
	"net"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"kvorum/test/peer"
)

func TestHistogramsCountEveryCall(t *testing.T) {
	t.Parallel()
	s := startServer(t, "0", "--enable-debug-command", "yes")
	for range 3 {
		s.ask(t, "DEBUG SLEEP 0.004")
	}
	p := s.page(t)
	p.want(t, `kvorum_command_duration_seconds_bucket{cmd="debug",le="0.001"}`, 0)
	p.want(t, `kvorum_command_duration_seconds_bucket{cmd="debug",le="+Inf"}`, 3)
	p.want(t, `kvorum_command_duration_seconds_count{cmd="debug"}`, 3)
	if sum, want := p.values[`kvorum_command_duration_seconds_sum{cmd="debug"}`], p.values[`redis_commands_duration_seconds_total{cmd="debug"}`]; sum < 0.99*want || sum > 1.01*want {
		t.Errorf("the sum of the histogram is %v, and INFO has %v", sum, want)
	}
}

func TestPortFollowsConfigSet(t *testing.T) {
	t.Parallel()
	s := startServer(t, "0")
	first, port := s.metrics, freePort(t)
	s.await(t, "CONFIG SET metrics-port "+port, "OK")
	s.metrics = "127.0.0.1:" + port
	s.page(t).want(t, "redis_up", 1)
	if _, err := fetch("http://" + first + "/metrics"); err == nil {
		t.Error("the old port still answers")
	}

	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	s.await(t, fmt.Sprint("CONFIG SET metrics-port ", taken.Addr().(*net.TCPAddr).Port), "Unable to listen for metrics")
	s.page(t).want(t, "redis_up", 1)

	s.await(t, "CONFIG SET metrics-port 0", "OK")
	if _, err := fetch("http://" + s.metrics + "/metrics"); err == nil {
		t.Error("the port still answers")
	}
}

func TestPortThatIsTakenStopsTheStart(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	port := strconv.Itoa(taken.Addr().(*net.TCPAddr).Port)
	out, err := exec.CommandContext(t.Context(), peer.Binary(t), "server", "--dir", t.TempDir(), "--bind", "127.0.0.1", "--port", freePort(t), "--metrics-port", port).CombinedOutput()
	if want := "Failed listening on port " + port + " (metrics-port)"; err == nil || !strings.Contains(string(out), want) {
		t.Errorf("the server has ended with %v, and its log lacks %q:\n%s", err, want, out)
	}
}

// The page must neither wait for a script that does not end, nor tell of an empty server.
func TestPageTellsOfScriptThatRunsForLong(t *testing.T) {
	t.Parallel()
	s := startServer(t, "0", "--busy-reply-threshold", "10")
	s.ask(t, "SET a 1")
	c, err := s.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Send([]byte("EVAL \"while true do end\" 0\r\n")); err != nil {
		t.Fatal(err)
	}
	s.await(t, "GET a", "BUSY")
	p := s.page(t)
	s.ask(t, "SCRIPT KILL")
	p.want(t, "redis_up", 0)
	p.want(t, "kvorum_script_busy", 1)
	if p.kinds["redis_db_keys"] != "" {
		t.Error("the page has numbers of keys, which nobody could count")
	}
	s.await(t, "EXISTS a", "1")
	s.page(t).want(t, `redis_db_keys{db="db0"}`, 1)
}

func TestProxyCountsRequestsAndSeesItsServerEnd(t *testing.T) {
	t.Parallel()
	s := startServer(t, "0")
	proxy, _ := startProxy(t, s)
	for range 3 {
		proxy.ask(t, "INCR a")
	}
	proxy.ask(t, "AUTH nobody wrong")
	p, server := proxy.page(t), `{pool="shop",server="`+s.sock+`"}`
	p.want(t, `kvorum_proxy_request_duration_seconds_count{pool="shop",cmd="incr"}`, 3)
	p.want(t, `kvorum_proxy_connections_received_total{pool="shop"}`, 4)
	p.want(t, `kvorum_proxy_errors_total{pool="shop",err="WRONGPASS"}`, 1)
	p.want(t, `kvorum_proxy_denied_total{pool="shop",reason="auth"}`, 1)
	p.want(t, "kvorum_proxy_server_up"+server, 1)
	until(t, func() string {
		proxy.ask(t, "GET hot")
		if proxy.page(t).values[`kvorum_proxy_cache_requests_total{pool="shop",result="hit"}`] == 0 {
			return "no read counts as answered from the cache"
		}
		return ""
	})
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	until(t, func() string {
		proxy.ask(t, "INCR a")
		if proxy.page(t).values["kvorum_proxy_server_up"+server] != 0 {
			return "the server that has ended counts as up"
		}
		return ""
	})
}

// No look at the page fails while a new process takes over.
func TestProxyHandsItsPortToItsSuccessor(t *testing.T) {
	t.Parallel()
	proxy, process := startProxy(t, startServer(t, "0"))
	first := proxy.page(t).values["redis_process_id"]
	if err := process.Signal(syscall.SIGUSR2); err != nil {
		t.Fatal(err)
	}
	until(t, func() string {
		if proxy.page(t).values["redis_process_id"] == first {
			return "the old process still answers"
		}
		return ""
	})
}

// After SIGTERM the health check fails first, while the proxy still takes clients.
func TestProxyTurnsLoadBalancersAway(t *testing.T) {
	t.Parallel()
	proxy, process := startProxy(t, startServer(t, "0"), "--shutdown-delay", "3600")
	url := "http://" + proxy.metrics + "/ready"
	if _, err := fetch(url); err != nil {
		t.Fatal(err)
	}
	if err := process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	until(t, func() string {
		if _, err := fetch(url); err == nil || !strings.Contains(err.Error(), "503 Service Unavailable") {
			return "the health check does not say that the proxy ends"
		}
		return ""
	})
	if reply := proxy.ask(t, "INCR a"); !strings.Contains(reply, "1") || strings.Contains(reply, "ERR") {
		t.Errorf("a new client gets %q", reply)
	}
	if forced := process.End(waitTimeout, false); forced || process.ExitCode() != 0 {
		t.Errorf("after a second SIGTERM: killed %v, status %d", forced, process.ExitCode())
	}
}

// A load that takes long must not look like a server that has ended. This one never ends: its file is a pipe that nobody writes to.
func TestPageAnswersWhileDataAreLoaded(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), freePort(t)
	if err := syscall.Mkfifo(dir+"/dump.rdb", 0o600); err != nil {
		t.Fatal(err)
	}
	url := "http://127.0.0.1:" + port + "/metrics"
	server := run(t, url, peer.Binary(t), "server", "--dir", dir, "--bind", "127.0.0.1", "--port", freePort(t), "--metrics-port", port)
	defer server.Kill()
	until(t, func() string {
		if p := readPage(t, url); p.values["redis_up"] != 1 || p.values["redis_loading_dump_file"] != 1 {
			return "the page does not say that the server is up and loads:\n" + p.text
		}
		return ""
	})
}
