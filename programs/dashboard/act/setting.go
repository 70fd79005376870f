package act

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"kvorum/admin/plan"
	"kvorum/admin/reach"
	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/base/num"
	"kvorum/client"
)

// target is a server whose setting is about to change.
type target struct {
	*survey.Node
	old        string // current value of the setting
	masterUser string // masteruser; read only for a change of requirepass
	hasACLFile bool   // read only for a change of requirepass
}

// setting changes a setting on one server, or on all masters and replicas: as a shared entry where that is possible, else with CONFIG
// SET. Configuration files are rewritten when all servers have accepted the value.
func (p *planner) setting() error {
	if p.overview.Misled() != nil {
		return p.overview.CheckUnambiguous()
	}
	name := strings.ToLower(strings.TrimSpace(p.Name))
	targets, err := p.targets(name)
	if err != nil {
		return err
	}
	errs := make([]error, len(targets))
	reach.Each(len(targets), func(i int) { errs[i] = p.examine(&targets[i], name) })
	if err := cmp.Or(errs...); err != nil {
		return err
	}
	if targets, err = p.alike(targets); err != nil {
		return err
	}
	if outside, ok := p.mayShare(name, targets); ok {
		p.share(name, targets, outside)
		p.risksOfSetting(name, targets)
		return nil
	}
	for _, t := range targets {
		p.set(t, name, len(targets) > 1)
	}
	for _, t := range targets {
		p.maybeRewrite(t.Address, t.HasFile, p.loginAfter(name))
	}
	p.risksOfSetting(name, targets)
	p.risksOfOverrides(name)
	p.riskOfSharedEntry(name, targets)
	return nil
}

// alike returns the targets that have the same value as the node Like, or all of them if the request names none.
func (p *planner) alike(targets []target) ([]target, error) {
	if p.Like == "" || p.Node != "" {
		return targets, nil
	}
	at := slices.IndexFunc(targets, func(t target) bool { return t.Address == p.Like })
	if at < 0 {
		return nil, text.Say("error.nobody")
	}
	old := targets[at].old
	return slices.DeleteFunc(targets, func(t target) bool { return t.old != old }), nil
}

// loginAfter returns the login that works once a setting has its new value: requirepass is the password of the default user.
func (p *planner) loginAfter(name string) client.Dialer {
	login := p.Login
	if name == "requirepass" && (!login.Authenticates() || login.User == "" || login.User == "default") {
		login.User, login.Password, login.Auth = "", p.Value, client.AuthIfSet
	}
	return login
}

// targets returns the servers that get the setting, in the order in which they get it.
func (p *planner) targets(name string) (targets []target, err error) {
	if p.Node != "" {
		n, err := p.node(p.Node)
		if err == nil && p.isFrozen(n) {
			p.risk("risk.frozen.saved", n.Address)
		}
		return []target{{Node: n}}, err
	}
	for _, address := range p.overview.Unknown() {
		p.risk("risk.missed", address)
	}
	frozen := map[string]bool{}
	for _, n := range p.overview.Where(p.isFrozen) {
		for _, address := range append(p.overview.ReplicasOf(n.Address), n.Address) {
			frozen[address] = true
		}
	}
	for _, n := range p.overview.Where((*survey.Node).HasData) {
		if n.State == survey.Silent {
			p.risk("risk.missed", n.Address)
		} else if frozen[n.Address] {
			p.risk("risk.frozen", n.Address)
		} else {
			targets = append(targets, target{Node: n})
		}
	}
	if len(targets) == 0 {
		return nil, text.Say("error.nobody")
	}
	// Replicas come first, so that they are ready for what their master will ask of them. Only min-sync-replicas is turned off at the masters first.
	slices.SortStableFunc(targets, func(a, b target) int { return strings.Compare(b.Role, a.Role) })
	if name == "min-sync-replicas" && p.Value == "0" {
		slices.Reverse(targets)
	}
	return targets, nil
}

// isFrozen reports whether a server is an old server of a migrated pool. CONFIG REWRITE would save the settings that lock clients out.
func (p *planner) isFrozen(n *survey.Node) bool {
	if n.Role != survey.Replica || n.Link == "up" || n.State == survey.Silent {
		return false
	}
	info, _ := p.info(p.ctx, n.Address) // examine reports a server that does not answer
	return info.IsReplica() && info.Link.Port == 0
}

// examine reads a server's current value, and returns an error if the server would reject the new one.
func (p *planner) examine(t *target, name string) error {
	c, err := reach.Dial(p.ctx, t.Address, p.Login)
	if err != nil {
		return err
	}
	defer c.Close()
	v, err := c.Do("CONFIG", "GET", name)
	if err != nil {
		return err
	}
	old, known := client.Fields(v)[name]
	if !known {
		return text.Say("error.setting", t.Address, name)
	}
	t.old = old
	if name == "requirepass" {
		t.masterUser, _, _ = client.AskSetting(c.Do, "masteruser") // a server without the setting authenticates as the default user
		aclFile, _, _ := client.AskSetting(c.Do, "aclfile")
		t.hasACLFile = aclFile != ""
	}
	if name == "dir" { // parsing a new value would change the working directory for a moment
		return validate(c, name, old)
	}
	return validate(c, name, p.Value)
}

// validate asks a server whether it would accept a value, without changing anything. Only the server knows the ranges of its version,
// and what enable-protected-configs allows.
//
// CONFIG SET with several pairs is atomic, and parses them in order before it applies any. So the value is sent with a second pair
// that is always invalid, and the error names the first pair that the server rejects. Redis 6 takes only one pair, and is not validated.
func validate(c *reach.Conn, name, value string) error {
	invalid := "maxmemory-samples"
	if name == invalid {
		invalid = "timeout"
	}
	_, err := c.Do("CONFIG", "SET", name, value, invalid, "dry-run")
	refusal, ok := errors.AsType[*client.ReplyError](err)
	if !ok || !client.IsReply(err, "ERR") {
		return err
	}
	rest, failed := strings.CutPrefix(refusal.Text, "ERR CONFIG SET failed (possibly related to argument '")
	if !failed || strings.HasPrefix(rest, invalid+"'") {
		return nil
	}
	_, reason, _ := strings.Cut(rest, " - ")
	if strings.Contains(reason, "immutable") {
		return text.Say("error.immutable", c.Address, name)
	}
	return text.Say("error.value", c.Address, name, reason)
}

// set adds the step that changes the setting on one server. withOthers says that the other servers get the same value.
func (p *planner) set(t target, name string, withOthers bool) {
	old := t.old
	if reach.Secret(name) && old != "" {
		old = hidden
	}
	says := text.Say("step.set", t.Address, name, old, p.Request.ForLog().Value)
	if p.Value == "" {
		says = text.Say("step.unset", t.Address, name, old)
	}
	commands := [][]string{{"CONFIG", "SET", name, p.Value}}
	// Without masterauth, replication would go on until a link breaks, and then never resume. Masters need it after a failover.
	if name == "requirepass" && withOthers && (t.masterUser == "" || t.masterUser == "default") {
		says = text.Say("step.password", t.Address)
		commands = append(commands, []string{"CONFIG", "SET", "masterauth", p.Value})
	}
	p.send(says, t.Address, commands...)
}

// risksOfSetting names the ways in which a valid value can lose data, lock clients out or break replication. Of a setting
// that it cannot check, it says so.
func (p *planner) risksOfSetting(name string, targets []target) {
	if reach.PerServer(name) && len(targets) > 1 {
		p.risk("risk.per.server", name, len(targets))
	}
	if !reach.Secret(name) && !slices.ContainsFunc(targets, func(t target) bool { return t.old != p.Value }) {
		return // nothing changes
	}
	switch findings := plan.Setting(name, p.Value); {
	case name == "requirepass":
		p.risksOfPassword(targets)
	case findings != nil:
		p.found(findings...)
	case plan.IsLimit(name):
		for _, t := range targets {
			p.found(plan.Limit(name, p.Value, p.server(t.Address), p.server(cmp.Or(t.Master, t.Address)), p.Node != "" || p.Like != "")...)
		}
		p.riskOfLowerLimit(name, targets)
	case name == "appendfsync", reach.Harmless(name):
	default:
		p.risk("risk.unjudged", name)
	}
}

// riskOfLowerLimit names the servers whose limit of memory or clients becomes lower, even if they have not reached the new one.
func (p *planner) riskOfLowerLimit(name string, targets []target) {
	limit, _ := num.ParseMemory([]byte(p.Value)) // the servers have validated the value
	var lowered []string
	for _, t := range targets {
		if old, _ := num.ParseMemory([]byte(t.old)); limit > 0 && limit < old {
			lowered = append(lowered, t.Address)
		}
	}
	if lowered != nil && (name == "maxmemory" || name == "maxclients") {
		p.risk("risk.lowered", name, strings.Join(lowered, ", "))
	}
}

func (p *planner) risksOfPassword(targets []target) {
	if p.Value == "" {
		p.risk("risk.password.none")
	} else {
		p.risk("risk.password")
	}
	p.riskOfDisconnect()
	if len(targets) == 1 && len(p.overview.Where((*survey.Node).HasData)) > 1 {
		p.risk("risk.password.one", targets[0].Address)
	}
	var withACLFile []string
	for _, t := range targets {
		if t.hasACLFile {
			withACLFile = append(withACLFile, t.Address)
		}
	}
	if withACLFile != nil {
		p.risk("risk.password.aclfile", strings.Join(withACLFile, ", "))
	}
	for _, g := range p.overview.Groups {
		if len(g.Sentinels) > 0 {
			p.risk("risk.password.sentinels", g.Name)
		}
	}
}
