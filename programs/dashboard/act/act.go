// Package act changes a deployment: it says what an action would do, and does it when the person has agreed.
//
//	Request ─► Prepare ─► Plan (shown) ─► Plan.Run
//
// Slots and members of a cluster are changed by package admin, whose dry run is the plan. What it has no operation for is a list of
// steps, each a sentence with its commands. Package admin/plan checks the servers; only the risks of the dashboard's own steps are here.
//
// A1: Prepare changes nothing. A2: every connection is made with the person's login. A3: a plan runs only while the masters and
// their slots are those that it was made for. A4: a plan runs only if making it again gives the same steps, at most a tenth more lost keys,
// and no further risk. A5: a step that cannot be proved harmless has a risk that says what it can do.
//
// A Plan belongs to one goroutine at a time. The package must not know HTTP.
package act

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"kvorum/admin"
	"kvorum/admin/plan"
	"kvorum/admin/reach"
	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/process"
	"kvorum/resp"
)

// Request is an action as the form of the page describes it. Each action uses some of the fields.
type Request struct {
	Action   string `json:"action"`
	Group    string `json:"group,omitempty"`
	Node     string `json:"node,omitempty"`    // address of a node of the deployment
	To       string `json:"to,omitempty"`      // address of the node that becomes master, or gets slots
	Address  string `json:"address,omitempty"` // address of the node that is to be added, or of the client that is to be killed
	Client   string `json:"client,omitempty"`  // ID of the client that is to be killed
	Role     string `json:"role,omitempty"`    // role of the node that is to be added
	Slots    string `json:"slots,omitempty"`
	By       string `json:"by,omitempty"`      // what balancing makes equal
	Abandon  string `json:"abandon,omitempty"` // "yes": the slots of masters that do not answer go to others, without their keys
	Force    string `json:"force,omitempty"`   // "yes": keys move although the plan has Remedies
	Name     string `json:"name,omitempty"`    // name of the setting that is to be changed
	Value    string `json:"value,omitempty"`
	Like     string `json:"like,omitempty"`   // without Node: the setting changes only where it has the same value as on this node
	Prefix   string `json:"prefix,omitempty"` // prefix of the keys that are to be deleted, escaped
	Database int    `json:"database,omitempty"`
}

// ForLog returns the request without secrets.
func (r Request) ForLog() Request {
	if reach.Secret(r.Name) && r.Value != "" {
		r.Value = hidden
	}
	return r
}

const hidden = "(hidden)"

// Scene is where an action takes place, and who does it.
type Scene struct {
	Survey    *survey.Survey
	Login     client.Dialer
	BackupDir string // "" if backups are not offered

	Supervisor Supervisor
}

// Progress is told what an action does. Several goroutines may use it.
type Progress interface {
	io.Writer // the manager's output is written here
	Step(text.Phrase)
}

// Plan says what an action will do.
type Plan struct {
	Steps   []text.Phrase `json:"steps"`
	Changes []text.Phrase `json:"changes,omitempty"` // what the manager's step does, in detail
	Risks   []text.Phrase `json:"risks,omitempty"`
	DryRun  string        `json:"dryRun,omitempty"`  // output of the manager
	Counted bool          `json:"counted,omitempty"` // the risks have key counts that may become a tenth worse

	// Remedies are for risks that keep keys from moving without Request.Force. Refused says that nothing else is left to do.
	Remedies []text.Phrase `json:"remedies,omitempty"`
	Refused  bool          `json:"refused,omitempty"`

	scene   Scene
	request Request      // makes this plan again
	layout  string       // the masters and their slots when the plan was made
	counts  []plan.Count // the key counts that the risks show
	work    []func(ctx context.Context, progress Progress) error
	unsaved []error // why configuration files could not be rewritten
}

// planner makes a plan.
type planner struct {
	Scene
	*Plan
	Request
	ctx      context.Context // the context ends when the plan is made, so steps must not use it
	overview *survey.Overview
	examined map[string]*plan.Server // by address

	withoutFile []string // servers that are changed, and have no configuration file to keep the change in
	abandoned   []string // IDs of the masters whose keys a repair gives up; nil for other actions
}

// Prepare returns the plan of an action, or why it cannot be done.
func Prepare(ctx context.Context, scene Scene, r Request) (*Plan, error) {
	overview, _ := scene.Survey.Overview()
	p := &planner{Scene: scene, Request: r, ctx: ctx, overview: overview, examined: map[string]*plan.Server{}}
	p.Plan = &Plan{scene: scene, request: r, layout: layoutOf(overview)}
	prepare := map[string]func() error{
		"failover": p.failover, "add": p.add, "remove": p.remove, "move": p.move, "drain": p.drain, "balance": p.balance, "repair": p.repair,
		"spread": p.spread, "setting": p.setting, "backup": p.backup, "save": p.save, "purge": p.purge, "kill": p.kill,
	}[r.Action]
	if prepare == nil {
		return nil, text.Say("error.unknown", r.Action)
	}
	// A person who has to log in hears so now, not when the first step fails.
	if servers := p.servers(); len(servers) > 0 && !scene.Login.Authenticates() {
		if _, err := reach.Once(ctx, servers[0].Address, scene.Login, "PING"); client.IsReply(err, "NOAUTH") {
			return nil, err
		}
	}
	if err := prepare(); err != nil {
		return nil, err
	}
	p.Counted = slices.ContainsFunc(p.counts, func(c plan.Count) bool { return c.Lost || c.Remain })
	switch {
	case p.withoutFile == nil:
	case r.Action == "setting":
		p.risk("risk.file", len(p.withoutFile))
	default:
		p.risk("risk.file.role", strings.Join(p.withoutFile, ", "))
	}
	return p.Plan, nil
}

// servers returns the masters and replicas that answer.
func (p *planner) servers() []*survey.Node {
	return p.overview.Where(func(n *survey.Node) bool { return n.HasData() && n.State == survey.Answers })
}

func layoutOf(p *survey.Overview) string {
	var b strings.Builder
	for _, g := range p.Groups {
		fmt.Fprintln(&b, g.Name, g.Master, p.Node(g.Master).Slots, p.Node(g.Master).State)
	}
	return b.String()
}

// Outdated reports whether the masters or their slots have changed since the plan was made.
func (p *Plan) Outdated() bool {
	overview, _ := p.scene.Survey.Overview()
	return layoutOf(overview) != p.layout
}

// Recheck makes the plan again. It returns an error if that fails, is refused, has other steps, or finds a risk that the plan does not
// name. Risks are compared by kind, and key counts with a tolerance, because numbers change all the time.
func (p *Plan) Recheck(ctx context.Context) error {
	now, err := Prepare(ctx, p.scene, p.request)
	if ctx.Err() != nil { // the plan lacks the risks that the canceled queries would have shown
		return text.Say("error.stopped")
	}
	if err != nil {
		return err
	}
	if p.Refused || now.Refused {
		return text.Say("error.refused")
	}
	if !namesAll(p.Risks, now.Risks) {
		return text.Say("error.riskier")
	}
	// The step of a repair does not say what it does.
	if !slices.EqualFunc(p.Steps, now.Steps, sameStep) || p.request.Action == "repair" && !slices.EqualFunc(p.Changes, now.Changes, sameStep) {
		return text.Say("error.outdated")
	}
	for _, count := range now.counts {
		if at := slices.IndexFunc(p.counts, count.WorseThan); at >= 0 {
			return text.Say("error.recount", p.counts[at].Keys, count.Keys)
		}
	}
	return nil
}

// namesAll reports whether each of some risks has one of its kind among those that were shown.
func namesAll(shown, risks []text.Phrase) bool {
	shown = slices.Clone(shown)
	for _, risk := range risks {
		// A count may be finished now. One that was finished and is not now can hide any number of keys.
		at := slices.IndexFunc(shown, func(r text.Phrase) bool { return r.Key == risk.Key || r.Key == risk.Key+".least" })
		if at < 0 {
			return false
		}
		shown = slices.Delete(shown, at, at+1) // the same risk at a second node is a further one
	}
	return true
}

func sameStep(a, b text.Phrase) bool {
	return a.Key == b.Key && (a.Key == "step.folder" || slices.Equal(a.Args, b.Args)) // the directory of a backup is named after the time
}

// Run carries the plan out, up to the first step that fails, other than a rewrite. The end of ctx stops it as soon as this is safe.
func (p *Plan) Run(ctx context.Context, progress Progress) error {
	for i, work := range p.work {
		if ctx.Err() != nil {
			return text.Say("error.stopped")
		}
		progress.Step(p.Steps[i])
		err := work(ctx, progress)
		if err != nil && ctx.Err() != nil {
			return text.Say("error.stopped")
		}
		if err != nil {
			return err
		}
	}
	if len(p.unsaved) > 0 {
		return text.Say("error.unsaved", len(p.unsaved), p.unsaved[0])
	}
	return nil
}

func (p *planner) step(says text.Phrase, work func(ctx context.Context, progress Progress) error) {
	p.Steps, p.work = append(p.Steps, says), append(p.work, work)
}

func (p *planner) risk(key string, args ...any) { p.Risks = append(p.Risks, text.Say(key, args...)) }

// found shows findings as risks.
func (p *planner) found(findings ...plan.Finding) {
	for _, f := range findings {
		p.Risks, p.counts = append(p.Risks, f.Phrase()), append(p.counts, f.Counts...)
	}
}

// counted notes the number of keys that an action deletes, for Recheck.
func (p *planner) counted(owner string, keys int64) plan.Count {
	count := plan.Count{Owner: owner, Keys: keys, Lost: true}
	p.counts = append(p.counts, count)
	return count
}

// send adds a step that sends commands to one server, one after the other.
func (p *planner) send(says text.Phrase, address string, commands ...[]string) {
	p.step(says, func(ctx context.Context, _ Progress) error {
		c, err := reach.Dial(ctx, address, p.Login)
		if err != nil {
			return err
		}
		defer c.Close()
		for _, words := range commands {
			if _, err := c.Do(words...); err != nil {
				return err
			}
		}
		return nil
	})
}

// changeRole adds a step that sends a command to a server, if it is still the one that the plan has examined.
func (p *planner) changeRole(says text.Phrase, address string, words []string) {
	planned := []*plan.Server{p.server(address)}
	p.step(says, func(ctx context.Context, _ Progress) error {
		at := func(address string) client.Sender { return p.at(ctx, address) }
		_, err := admin.Execute(admin.Step{Changes: planned, Do: func() error {
			_, err := at(address).Call(words...)
			return err
		}}, at)
		return err
	})
}

// maybeRewrite adds a step that keeps a change over a restart, or a risk if the server has no configuration file. A failure is reported
// at the end of the action: the change is in effect, and the deployment must not be left with half of it.
func (p *planner) maybeRewrite(address string, hasFile bool, login client.Dialer) {
	if !hasFile {
		p.withoutFile = append(p.withoutFile, address)
		return
	}
	says := text.Say("step.rewrite", address)
	if slices.ContainsFunc(p.Steps, func(step text.Phrase) bool { return step.Key == says.Key }) { // the explanation is given once
		says = text.Say("step.rewrite.too", address)
	}
	p.step(says, func(ctx context.Context, _ Progress) error {
		if _, err := reach.Once(ctx, address, login, "CONFIG", "REWRITE"); err != nil {
			p.unsaved = append(p.unsaved, err)
		}
		return nil
	})
}

const (
	awaitMax   = 90 * time.Second
	awaitEvery = 100 * time.Millisecond
)

// await adds a step that waits until done returns true. Servers that are silent meanwhile are asked again.
func (p *planner) await(says text.Phrase, done func(ctx context.Context) (bool, error)) {
	p.step(says, func(ctx context.Context, _ Progress) (err error) {
		if !process.Until(ctx, awaitEvery, awaitMax, func() (ok bool) {
			ok, err = done(ctx)
			return ok || client.IsReply(err) && !client.IsReply(err, "LOADING")
		}) {
			return text.Say("error.waited", int(awaitMax.Seconds()))
		}
		return err
	})
}

// info returns INFO of a server as the person sees it.
func (p *planner) info(ctx context.Context, address string) (nodeinfo.Status, error) {
	return client.AskStatus(p.at(ctx, address))
}

// at returns a Sender that makes a connection of its own, as the person, for each command.
func (p *planner) at(ctx context.Context, address string) client.Sender {
	return func(words ...string) (resp.Value, error) { return reach.Once(ctx, address, p.Login, words...) }
}

func (p *planner) node(address string) (*survey.Node, error) {
	if n := p.overview.Node(address); n != nil {
		return n, nil
	}
	return nil, text.Say("error.node", address)
}

func (p *planner) group() (*survey.Group, error) {
	if g := p.overview.Group(p.Group); g != nil {
		return g, nil
	}
	if n := p.overview.Node(p.Group); n != nil && n.Master != "" { // a group without Sentinels is named after its master
		return nil, text.Say("error.demoted", n.Address, n.Master)
	}
	return nil, text.Say("error.node", p.Group)
}

// answering returns the addresses whose servers answer.
func (p *planner) answering(addresses []string) (list []string) {
	for _, address := range addresses {
		if state := p.overview.Node(address).State; state == survey.Answers || state == survey.Refuses {
			list = append(list, address)
		}
	}
	return list
}

// watchedName returns the name of a master as the Sentinels have it.
func watchedName(g *survey.Group) string {
	name, _ := text.Unescape(g.Name) // the survey has escaped the name
	return name
}
