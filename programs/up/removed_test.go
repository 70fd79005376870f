package up_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/client"
	"kvorum/programs/dashboard/act"
)

type phrase struct{ Key string }

// post calls the dashboard of a program, and reports whether that has succeeded.
func post(t *testing.T, p *program, name string, body, result any) bool {
	t.Helper()
	_, rest, _ := strings.Cut(p.output(), "Dashboard: ")
	origin := strings.TrimSuffix(strings.Fields(rest)[0], "/")
	encoded, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	request, err := http.NewRequest(http.MethodPost, origin+"/api/"+name, bytes.NewReader(encoded))
	if err != nil {
		t.Fatal(err)
	}
	request.Header = http.Header{"Origin": {origin}, "Content-Type": {"application/json"}}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	return answer.StatusCode == http.StatusOK && json.NewDecoder(answer.Body).Decode(result) == nil
}

// awaitPlan returns the ID of the first plan that has a step or a risk.
func awaitPlan(t *testing.T, p *program, r act.Request, key string) string {
	t.Helper()
	var plan struct {
		ID           string
		Steps, Risks []phrase
	}
	until(t, "for a plan with "+key, p, func() bool {
		plan.Risks = nil
		return post(t, p, "plan", r, &plan) && slices.Contains(slices.Concat(plan.Steps, plan.Risks), phrase{key})
	})
	return plan.ID
}

func addressOf(port int) string { return client.Address("127.0.0.1", port) }

// remove removes a node in the dashboard, by a plan that has a step or a risk.
func remove(t *testing.T, p *program, port int, key string) {
	t.Helper()
	until(t, "that the removal begins", p, func() bool {
		id := awaitPlan(t, p, act.Request{Action: "remove", Node: addressOf(port)}, key)
		return post(t, p, "run", map[string]string{"id": id}, &struct{}{})
	})
	var job struct {
		Runs   bool
		Failed phrase
	}
	until(t, "that the removal ends", p, func() bool { return post(t, p, "job", struct{}{}, &job) && !job.Runs })
	if job.Failed.Key != "" {
		t.Fatalf("%s\n%s", job.Failed.Key, p.output())
	}
}

// Neither a replica that is removed while the master is down, nor its own replica, gets the endpoint, until it replicates again.
func TestRemovedReplicaDoesNotGetTheEndpoint(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 3), t.TempDir()
	args := []string{"replication", "--async", "--port", strconv.Itoa(port), "--dir", dir}
	p := started(t, args...)
	attach(t, p, port+2, port+1)
	shutDown(t, port)
	p.await(fmt.Sprintf("%d was shut down", port))
	remove(t, p, port+1, "risk.chain")
	awaitDetached := func(node int) {
		until(t, "that a look finds the node detached", p, func() bool {
			return strings.Contains(p.output(), fmt.Sprint(node, " was removed")) || strings.Contains(p.output(), fmt.Sprint(node, " was promoted"))
		})
	}
	awaitDetached(port + 1)
	wantReply(t, ask(t, port+2, "REPLICAOF", "NO", "ONE"), "OK")
	awaitDetached(port + 2)
	wantEndpoint(t, p, dir, port)

	p = started(t, args...)
	attach(t, p, port+1, port)
	until(t, "that the node is part of the deployment again", p, func() bool {
		_, err := os.Stat(nodeFile(dir, port+1, "removed"))
		return err != nil
	})
	shutDown(t, port)
	p.await(fmt.Sprintf("%d was shut down", port))
	detach(t, p, port+1)
	wantEndpoint(t, p, dir, port+1)
}

func TestStartAfterARemoval(t *testing.T) {
	t.Parallel()
	port := reserve(t, 3)
	args := []string{"cluster", "--masters", "1", "--replicas", "2", "--port", strconv.Itoa(port), "--dir", t.TempDir()}
	p := started(t, args...)
	remove(t, p, port+2, "step.remove")
	p.stop()
	if text := started(t, args...).output(); !strings.Contains(text, fmt.Sprintf("Warning: %d was removed", port+2)) {
		t.Error(text)
	}
}

func TestPlansNameTheLimitsOfUp(t *testing.T) {
	t.Parallel()
	port, included := reserve(t, 3), filepath.Join(t.TempDir(), "more.conf")
	if err := os.WriteFile(included, []byte("replica-priority 50\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := started(t, "replication", "--replicas", "1", "--port", strconv.Itoa(port), "--dir", t.TempDir(), "--", "--include", included)
	awaitPlan(t, p, act.Request{Action: "setting", Name: "replica-priority", Value: "60"}, "risk.include")
	awaitPlan(t, p, act.Request{Action: "setting", Name: "requirepass", Value: "new"}, "risk.password.endpoint")

	started(t, "single", "--dashboard", "off", "--port", strconv.Itoa(port+2), "--dir", t.TempDir())
	wantReply(t, ask(t, port+2, "REPLICAOF", "127.0.0.1", strconv.Itoa(port)), "OK")
	awaitPlan(t, p, act.Request{Action: "failover", Group: addressOf(port), To: addressOf(port + 2)}, "risk.endpoint")
}

// The dashboard removes a member only without min-sync-replicas: REPLICAOF NO ONE would make it the master of its group.
func TestRemovedMemberLeavesTheMasterInPlace(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 3), t.TempDir()
	args := []string{"replication", "--port", strconv.Itoa(port), "--dir", dir}
	p := started(t, append(args, longSyncTimeout...)...)
	wantReply(t, ask(t, port+2, "CONFIG", "SET", "min-sync-replicas", "0"), "OK")
	remove(t, p, port+2, "step.detach")
	p.await(fmt.Sprint(port+2, " was removed"))
	awaitWritesAt(t, following(t, p, port), port)
	p.stop()
	awaitWritesAt(t, following(t, started(t, args...), port), port)
}
