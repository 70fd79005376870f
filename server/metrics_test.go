package server_test

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/child"
	"kvorum/server/servertest"
)

// The goroutines of metrics-port read what the event loops change. The tests in test/metrics run a binary without the race detector.
func TestMetricsAreReadWhileCommandsRun(t *testing.T) {
	t.Parallel()
	port, release, err := child.ReservePort()
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	in := servertest.Start(t, "io-threads 2", "metrics-bind 127.0.0.1", "metrics-port "+strconv.Itoa(port), "slowlog-log-slower-than 0", "commandlog-reply-larger-than 0")
	clients := []*servertest.Conn{in.Dial(), in.Dial()}
	done := make(chan error, 1)
	go func() { done <- readMetrics(port, 20) }()
	for i := 0; len(done) == 0; i++ {
		for _, line := range []string{
			"HOTKEYS START METRICS 2 CPU NET", "SET a 1 EX 1000", "LPUSH a x", "MULTI", "GET a", "INFO all", "EXEC", "HOTKEYS STOP",
			"CONFIG SET maxclients " + strconv.Itoa(100+i%2), "CONFIG RESETSTAT", "SLOWLOG RESET", "SWAPDB 0 1", "FLUSHALL",
		} {
			clients[i%2].Do(strings.Fields(line)...)
		}
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// readMetrics reads the page of a metrics-port several times, and fails unless the server is up each time.
func readMetrics(port, times int) error {
	for range times {
		reply, err := http.Get("http://127.0.0.1:" + strconv.Itoa(port) + "/metrics")
		if err != nil {
			return err
		}
		page, err := io.ReadAll(reply.Body)
		reply.Body.Close()
		if err != nil {
			return err
		}
		if !strings.Contains(string(page), "\nredis_up 1\n") {
			return fmt.Errorf("the page lacks redis_up 1:\n%s", page)
		}
	}
	return nil
}
