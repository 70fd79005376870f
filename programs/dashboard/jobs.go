package dashboard

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"sync"
	"time"

	"kvorum/admin/text"
	"kvorum/programs/dashboard/act"
)

const (
	planAge        = 10 * time.Minute
	plansMax       = 200
	outputBytesMax = 2 << 20 // a job keeps only so many of the last bytes of the manager's output
)

// offer is a plan that waits for a person to agree.
type offer struct {
	plan    *act.Plan
	request act.Request
	token   string // token of the session that has asked for the plan; "" without a login
	madeAt  time.Time
}

// jobTitle is what everybody sees of an action that runs.
type jobTitle struct {
	Action string `json:"action"`
	User   string `json:"user"`
	ID     string `json:"id"` // tells the action from later ones
}

// job is an action that runs or has ended.
type job struct {
	jobTitle
	loggedIn bool // the person who has begun the action had a login; people without one are named default, too
	stop     context.CancelFunc
	ended    chan struct{}

	mu     sync.Mutex
	steps  []text.Phrase
	output []byte
	err    error
}

// Step implements act.Progress.
func (j *job) Step(says text.Phrase) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.steps = append(j.steps, says)
}

// Write implements act.Progress.
func (j *job) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.output = append(j.output[max(len(j.output)-outputBytesMax, 0):], p...)
	return len(p), nil
}

func (j *job) runs() bool {
	select {
	case <-j.ended:
		return false
	default:
		return true
	}
}

// jobs has the plans that were shown, and the newest action.
type jobs struct {
	mu     sync.Mutex
	offers map[string]*offer
	newest *job
}

func (js *jobs) last() *job {
	js.mu.Lock()
	defer js.mu.Unlock()
	return js.newest
}

func (js *jobs) title() *jobTitle {
	if j := js.last(); j != nil && j.runs() {
		return &j.jobTitle
	}
	return nil
}

func (js *jobs) wait() {
	if j := js.last(); j != nil {
		<-j.ended
	}
}

// plan says what an action would do.
func (d *Dashboard) plan(ctx context.Context, who *person, r act.Request) (any, error) {
	plan, err := act.Prepare(ctx, act.Scene{Survey: d.survey, Login: who.login, BackupDir: d.options.BackupDir, Supervisor: d.options.Supervisor}, r)
	if err != nil {
		_ = d.record(who, "plan refused", "action", text.Head(r.Action, 20), "error", text.Of(err).Error()) // the first error is the one to tell
		return nil, err
	}
	js, id := &d.jobs, rand.Text()
	js.mu.Lock()
	defer js.mu.Unlock()
	if js.offers == nil {
		js.offers = map[string]*offer{}
	}
	if len(js.offers) >= plansMax {
		delete(js.offers, slices.MinFunc(slices.Collect(maps.Keys(js.offers)), func(a, b string) int { return js.offers[a].madeAt.Compare(js.offers[b].madeAt) }))
	}
	js.offers[id] = &offer{plan, r, who.token, time.Now()}
	return struct {
		*act.Plan
		ID string `json:"id"`
	}{plan, id}, nil
}

// runnable returns an offer that the person may apply now. The caller holds d.jobs.mu.
func (d *Dashboard) runnable(who *person, id string) (*offer, error) {
	js := &d.jobs
	o := js.offers[id]
	switch {
	case js.newest != nil && js.newest.runs():
		return nil, text.Say("error.busy", js.newest.User)
	case o == nil || o.token != who.token || time.Since(o.madeAt) > planAge || o.plan.Outdated() || d.ctx.Err() != nil:
		return nil, text.Say("error.outdated")
	}
	return o, nil
}

// run begins to carry out a plan that the person has been shown. The action goes on if the browser is closed.
func (d *Dashboard) run(_ context.Context, who *person, r struct{ ID string }) (any, error) {
	js := &d.jobs
	js.mu.Lock()
	o, err := d.runnable(who, r.ID)
	js.mu.Unlock()
	if err != nil {
		return nil, err
	}
	// The recheck waits for servers, so it runs without the lock, and another action may begin meanwhile. It outlives the request:
	// queries that a closed browser has canceled would find no risk.
	if err := o.plan.Recheck(d.ctx); err != nil {
		return nil, err
	}
	js.mu.Lock()
	defer js.mu.Unlock()
	if _, err := d.runnable(who, r.ID); err != nil {
		return nil, err
	}
	if err := d.record(who, "action", "request", o.request.ForLog()); err != nil {
		return nil, err
	}
	delete(js.offers, r.ID)
	ctx, stop := context.WithCancel(d.ctx)
	j := &job{jobTitle: jobTitle{o.request.Action, text.Line(who.name()), rand.Text()}, loggedIn: who.login.Authenticates(), stop: stop, ended: make(chan struct{})}
	js.newest = j
	go func() {
		defer close(j.ended)
		defer stop()
		err := o.plan.Run(ctx, j)
		d.survey.ExpectChange()
		j.mu.Lock()
		defer j.mu.Unlock()
		j.err = err
		if err != nil {
			_ = d.record(who, "action failed", "action", j.Action, "error", text.Of(err).Error()) // the page shows the result
		} else {
			_ = d.record(who, "action done", "action", j.Action) // the page shows the result
		}
	}()
	return j.jobTitle, nil
}

// jobRequest asks for an action.
type jobRequest struct {
	ID   string // "": the newest one
	Stop bool
}

// job tells how far the newest action is, to the user who has begun it, and stops it if that is wanted.
func (d *Dashboard) job(_ context.Context, who *person, r jobRequest) (any, error) {
	j := d.jobs.last()
	if r.ID != "" && (j == nil || j.ID != r.ID) {
		return nil, text.Say("error.job.gone")
	}
	if j == nil || j.User != text.Line(who.name()) || j.loggedIn && !who.login.Authenticates() {
		return nil, text.Say("error.job")
	}
	if r.Stop {
		_ = d.record(who, "action stopped", "action", j.Action) // stopping must work without a log, too
		j.stop()
	}
	state := struct {
		jobTitle
		Runs   bool          `json:"runs"`
		Steps  []text.Phrase `json:"steps"`
		Output string        `json:"output"`
		Failed *text.Phrase  `json:"failed,omitempty"`
	}{jobTitle: j.jobTitle, Runs: j.runs()}
	if state.Runs {
		d.survey.ExpectChange()
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	state.Steps, state.Output = j.steps, act.Condense(string(j.output))
	if j.err != nil {
		state.Failed = new(text.Of(j.err))
	}
	return state, nil
}
