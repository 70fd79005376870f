package dashboard

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/admin/ingest"
	"kvorum/admin/reach"
	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/client"
	"kvorum/internal/wait"
	"kvorum/kvorumtest"
	"kvorum/programs/dashboard/act"
)

type shownPlan struct {
	act.Plan
	ID string
}

type outcome struct {
	Runs   bool
	Steps  []text.Phrase
	Failed text.Phrase
}

func (s *site) plan(r act.Request) (plan shownPlan) {
	s.t.Helper()
	s.must("plan", r, &plan)
	return plan
}

func (s *site) awaitEnd() (job outcome) {
	s.t.Helper()
	wait.For(s.t, "the end of the action", func() bool {
		s.must("job", fields{}, &job)
		return !job.Runs
	})
	return job
}

// apply plans an action until the plan is not out of date, and wants it to succeed.
func (s *site) apply(r act.Request) outcome {
	s.t.Helper()
	wait.For(s.t, "a plan that is accepted", func() bool { return s.try("run", fields{"id": s.plan(r).ID}, nil).Key == "" })
	job := s.awaitEnd()
	if job.Failed.Key != "" {
		s.t.Fatalf("%+v: %v", r, job.Failed)
	}
	return job
}

func TestDeletionNeedsANewPlanForOverATenthMoreKeys(t *testing.T) {
	s := watchServer(t)
	s.do("SET", "other", "kept")
	s.repeat(100, `redis.call('SET', 'old:' .. i, '')`)
	plan := s.plan(act.Request{Action: "purge", Prefix: "old:"})
	if !plan.Counted || !slices.Equal(find(plan.Risks, "risk.purge").Args, []string{"100"}) {
		t.Errorf("the plan is %+v", plan)
	}
	s.repeat(111, `redis.call('SET', 'old:' .. i, '')`)
	s.refuses("error.recount", "run", fields{"id": plan.ID})
	s.want("1", "DEL", "old:111")
	s.must("run", fields{"id": plan.ID}, nil)
	if job := s.awaitEnd(); job.Failed.Key != "" {
		t.Error(job.Failed)
	}
	s.want("other", "KEYS", "*")
}

// The keys arrive after the recheck, so the plan is run without the route.
func TestDeletionStopsAtTheCountOfItsPlan(t *testing.T) {
	s := watchServer(t)
	s.repeat(100, `redis.call('SET', 'old:' .. i, '')`)
	plan, err := act.Prepare(t.Context(), act.Scene{Survey: s.d.survey}, act.Request{Action: "purge", Prefix: "old:"})
	if err != nil {
		t.Fatal(err)
	}
	s.repeat(950, `redis.call('SET', 'old:' .. i, '')`)
	if err := plan.Run(t.Context(), &job{}); err == nil || text.Of(err).Key != "error.purge.more" {
		t.Errorf("the action ends with %v", err)
	}
	s.want("840", "DBSIZE")
}

func TestBackupIsShownAndNamesItsRestore(t *testing.T) {
	s := watchServer(t)
	parent := s.d.options.BackupDir
	if err := os.Remove(parent); err != nil {
		t.Fatal(err)
	}
	restore := find(s.apply(act.Request{Action: "backup"}).Steps, "step.restore")
	files, _ := filepath.Glob(parent + "/*/*")
	if len(files) != 1 || !strings.Contains(restore.Error(), "kvorum backup restore "+files[0]+" --to ") {
		t.Fatalf("the files are %q, and the result says %q", files, restore.Error())
	}
	if _, err := ingest.FindSaved(files[0]); err != nil {
		t.Error(err)
	}
	wait.For(t, "the overview has the backup", func() bool { return s.d.savedAtMs.Load() != 0 })

	if err := os.WriteFile(filepath.Dir(files[0])+"/INCOMPLETE", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "an incomplete backup does not count", func() bool { return s.d.savedAtMs.Load() == 0 })
}

func TestSettingChangesOnlyWhereItWasMeantTo(t *testing.T) {
	t.Parallel()
	s := watch(t, kvorumtest.Cluster(t, 3, 0, "maxmemory 200mb"), 3)
	small, alike, large := s.Addrs()[0], s.Addrs()[1], s.Addrs()[2]
	s.at(small, "CONFIG", "SET", "maxmemory", "50mb")
	s.at(alike, "CONFIG", "SET", "maxmemory", "50mb")
	raise := act.Request{Action: "setting", Name: "maxmemory", Value: "100mb"}
	if risks := s.plan(raise).Risks; !slices.Equal(find(risks, "risk.lowered").Args, []string{"maxmemory", large}) {
		t.Errorf("the risks are %v", risks)
	}
	raise.Like = small
	s.apply(raise)
	for address, want := range map[string]string{small: "104857600", alike: "104857600", large: "209715200"} {
		if have := s.at(address, "CONFIG", "GET", "maxmemory"); have != "maxmemory "+want {
			t.Errorf("%s has %s, want %s", address, have, want)
		}
	}
}

func TestPlanSaysThatAnEmptyValueRemovesASetting(t *testing.T) {
	s := watchServer(t, "masterauth secret", "maxmemory 100mb")
	for name, old := range map[string]string{"masterauth": "(hidden)", "maxmemory": "104857600"} {
		if steps := s.plan(act.Request{Action: "setting", Name: name}).Steps; !slices.Equal(find(steps, "step.unset").Args, []string{s.Addr(), name, old}) {
			t.Errorf("the steps are %v", steps)
		}
	}
	s.apply(act.Request{Action: "setting", Name: "masterauth"})
	s.want("masterauth", "CONFIG", "GET", "masterauth")
}

func TestRefusedPlanIsLogged(t *testing.T) {
	s := watchServer(t)
	s.refuses("error.value", "plan", act.Request{Action: "setting", Name: "maxmemory", Value: "much"})
	s.wantLogged("plan refused")
}

func TestFailoverOfAFormerMasterSaysWhatHasHappened(t *testing.T) {
	t.Parallel()
	s := watch(t, kvorumtest.Cluster(t, 1, 1), 2)
	old, successor := s.MasterOf("a"), s.ReplicasOf("a")[0]
	s.await("the replica is in sync", func(p *survey.Overview) bool { return p.Node(successor).Link == "up" })
	failover := act.Request{Action: "failover", Group: old}
	s.apply(failover)
	s.await("the roles are swapped", func(p *survey.Overview) bool { return p.Node(old).Master == successor })
	s.refuses("error.demoted", "plan", failover)
}

func TestSlotsMigrateOnlyToAMasterThatCommitsWrites(t *testing.T) {
	t.Parallel()
	s := watch(t, kvorumtest.Cluster(t, 2, 0, "cluster-allow-replica-migration no"), 2)
	kept, drained := s.MasterOf("{b}"), s.MasterOf("{a}")
	s.at(drained, "SET", "{a}", "moved")
	s.apply(act.Request{Action: "drain", Node: drained})
	if s.at(kept, "GET", "{a}") != "moved" {
		t.Error("the key has not moved")
	}

	s.at(drained, "CONFIG", "SET", "min-sync-replicas", "1")
	var refusal text.Phrase
	wait.For(t, "the refusal", func() bool {
		refusal = s.try("plan", act.Request{Action: "move", Node: kept, To: drained, Slots: "1", Force: "yes"}, nil)
		return refusal.Key == "error.target.group"
	}, func() { t.Log(refusal) })
}

func TestUserThatTheSentinelsLackIsExplained(t *testing.T) {
	t.Parallel()
	s := watch(t, kvorumtest.Sentinel(t, 1), 2)
	for _, address := range append(s.ReplicasOf(""), s.MasterOf("")) {
		s.at(address, "ACL", "SETUSER", "ops", "on", ">rules", "~*", "&*", "+@all")
	}
	s.logIn("ops", "rules")
	wait.For(t, "the explanation", func() bool {
		return s.try("plan", act.Request{Action: "failover", Group: kvorumtest.MasterName}, nil).Key == "error.sentinel.user"
	})
}

func TestKillClosesOnlyTheClientOfItsPlan(t *testing.T) {
	s := watchServer(t)
	victim, err := reach.Dial(t.Context(), s.Addr(), client.Dialer{})
	if err != nil {
		t.Fatal(err)
	}
	defer victim.Close()
	v, err := victim.Do("CLIENT", "INFO")
	if err != nil {
		t.Fatal(err)
	}
	own := client.ClientFields(string(v.Str))
	kill := act.Request{Action: "kill", Node: s.Addr(), Client: own["id"], Address: "127.0.0.1:1"}
	s.refuses("error.client", "plan", kill)
	kill.Address = own["addr"]
	s.apply(kill)
	if _, err := victim.Do("PING"); err == nil {
		t.Error("the client is still connected")
	}
}
