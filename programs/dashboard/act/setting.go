package act

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"kvorum/admin/reach"
	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/base/num"
	"kvorum/client"
	"kvorum/config"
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
	if p.picture.Misled() != nil {
		return p.picture.MustBeOne()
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
	for _, address := range p.picture.Unknown() {
		p.risk("risk.missed", address)
	}
	frozen := map[string]bool{}
	for _, n := range p.picture.Where(p.isFrozen) {
		for _, address := range append(p.picture.ReplicasOf(n.Address), n.Address) {
			frozen[address] = true
		}
	}
	for _, n := range p.picture.Where((*survey.Node).HasData) {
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
		v, _ := c.Do("CONFIG", "GET", "masteruser") // a server without the setting authenticates as the default user
		t.masterUser = client.Fields(v)["masteruser"]
		v, _ = c.Do("CONFIG", "GET", "aclfile")
		t.hasACLFile = client.Fields(v)["aclfile"] != ""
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
	if reach.Secret(name) {
		old = hidden
	}
	says := text.Say("step.set", t.Address, name, old, p.Request.ForLog().Value)
	commands := [][]string{{"CONFIG", "SET", name, p.Value}}
	// Without masterauth, replication would go on until a link breaks, and then never resume. Masters need it after a failover.
	if name == "requirepass" && withOthers && (t.masterUser == "" || t.masterUser == "default") {
		says = text.Say("step.password", t.Address)
		commands = append(commands, []string{"CONFIG", "SET", "masterauth", p.Value})
	}
	p.send(says, t.Address, commands...)
}

var (
	// connectionLimits are the settings at which a server closes connections.
	connectionLimits = []string{"maxmemory-clients", "client-output-buffer-limit", "client-query-buffer-limit", "proto-max-bulk-len", "timeout", "repl-timeout"}
	// countedLimits are the settings that riskOfLimit compares with what a server has.
	countedLimits = []string{"maxmemory", "maxclients", "min-replicas-to-write", "min-slaves-to-write", "min-sync-replicas"}
)

// risksOfSetting names the ways in which a valid value can lose data, lock clients out or break replication. Of a setting
// that it cannot judge, it says so.
func (p *planner) risksOfSetting(name string, targets []target) {
	if reach.PerServer(name) && len(targets) > 1 {
		p.risk("risk.per.server", name, len(targets))
	}
	if !reach.Secret(name) && !slices.ContainsFunc(targets, func(t target) bool { return t.old != p.Value }) {
		return // nothing changes
	}
	value := strings.ToLower(p.Value)
	switch {
	case name == "requirepass":
		p.risksOfPassword(targets)
	case slices.Contains([]string{"masterauth", "masteruser", "primaryauth", "primaryuser"}, name):
		p.risk("risk.masterauth")
	case name == "port", name == "bind", name == "protected-mode", strings.HasPrefix(name, "tls-"), strings.Contains(name, "-announce-"):
		p.risk("risk.address", name)
	case name == "appendonly" && value == "no":
		p.risk("risk.aof.off")
	case name == "appendonly":
		p.risk("risk.aof.on")
	case name == "save" && value == "", name == "appendfsync" && value != "always",
		strings.HasPrefix(name, "shutdown-on-") && (strings.Contains(value, "nosave") || strings.Contains(value, "force") || strings.Contains(value, "now")),
		name == "no-appendfsync-on-rewrite" && value == "yes", name == "stop-writes-on-bgsave-error" && value == "no":
		p.risk("risk.persistence")
	case name == "dir", name == "dbfilename":
		p.risk("risk.files")
	case name == "min-sync-replicas" && value == "0":
		p.risk("risk.async")
	case slices.Contains([]string{"min-replicas-to-write", "min-slaves-to-write"}, name) && value == "0":
		p.risk("risk.partition")
	case name == "maxmemory-policy" && value != "noeviction":
		p.risk("risk.policy")
	case name == "replica-priority" && value == "0", name == "slave-priority" && value == "0",
		strings.HasSuffix(name, "-no-failover") && value == "yes":
		p.risk("risk.no.failover")
	case slices.Contains(connectionLimits, name) && value != "0":
		p.risk("risk.disconnect", name)
	case slices.Contains(countedLimits, name):
		for _, t := range targets {
			p.riskOfLimit(name, t.Node)
		}
	case name == "appendfsync", reach.Harmless(name):
	default:
		p.risk("risk.unjudged", name)
	}
}

func (p *planner) risksOfPassword(targets []target) {
	if p.Value == "" {
		p.risk("risk.password.none")
	} else {
		p.risk("risk.password")
	}
	p.riskOfDisconnect()
	if len(targets) == 1 && len(p.picture.Where((*survey.Node).HasData)) > 1 {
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
	for _, g := range p.picture.Groups {
		if len(g.Sentinels) > 0 {
			p.risk("risk.password.sentinels", g.Name)
		}
	}
}

// riskOfLimit warns of a limit that a server has reached already.
func (p *planner) riskOfLimit(name string, n *survey.Node) {
	count, _ := strconv.ParseInt(p.Value, 10, 64) // 0 for the settings that are no counts
	switch name {
	case "maxmemory":
		p.riskOfMaxmemory(n, bytesOf(p.Value))
	case "maxclients":
		// Redis also counts its replicas and the links of the cluster bus. The action needs a connection of its own to save the value.
		info, _ := p.info(p.ctx, n.Address) // the picture has the clients of a server that does not answer now
		if have := n.Clients + info.ReplicaCount + info.BusLinks; count <= have+1 {
			p.risk("risk.maxclients", n.Address, have)
		}
	case "min-replicas-to-write", "min-slaves-to-write":
		if have := len(p.linkedTo(n)); n.Role == survey.Master && count > int64(have) {
			p.risk("risk.replicas", n.Address, have)
		} else if n.Role == survey.Master && count > 0 && count == int64(have) {
			p.risk("risk.no.spare", n.Address, have)
		} else if master := p.picture.Node(n.Master); master != nil && p.Node != "" && count > 0 && count >= int64(len(p.linkedTo(master))) {
			p.risk("risk.replicas.promoted", n.Address)
		}
	case "min-sync-replicas": // a replica counts only if it has the setting too, or gets it now
		members := slices.DeleteFunc(p.linkedTo(n), func(r *survey.Node) bool { return !r.Promises && p.Node != "" })
		if n.Role == survey.Master && count > int64(len(members)) {
			p.risk("risk.members", n.Address, len(members))
		} else if n.Role == survey.Master && count > 0 && count == int64(len(members)) {
			p.risk("risk.no.spare", n.Address, len(members))
		}
	}
}

// riskOfMaxmemory warns of a limit below a server's memory. It asks the server: the picture has no figure of one that refuses the
// dashboard's own login.
func (p *planner) riskOfMaxmemory(n *survey.Node, limit int64) {
	if limit == 0 {
		return
	}
	info, err := p.info(p.ctx, n.Address)
	switch used := info.Memory.Used; {
	case err != nil || info.Persistence.Loading:
		p.risk("risk.maxmemory.unknown", n.Address)
	case limit > used:
	case info.IsMaster():
		p.risk("risk.maxmemory", n.Address, num.HumanBytes(used))
	case p.Node != "": // otherwise its master gets the same limit, and a warning
		p.risk("risk.maxmemory.replica", n.Address, num.HumanBytes(used), num.HumanBytes(limit))
	}
}

// linkedTo returns the direct replicas of a server whose link is up.
func (p *planner) linkedTo(master *survey.Node) []*survey.Node {
	return p.picture.Where(func(n *survey.Node) bool { return n.Master == master.Address && n.Link == "up" })
}

// bytesOf returns the bytes of a value of maxmemory, such as 2gb; 0 if it is none.
func bytesOf(value string) int64 {
	c := config.New(config.Options{})
	if c.Set([][2]string{{"maxmemory", value}}, config.SetContext{}) != nil {
		return 0
	}
	return c.Int("maxmemory")
}
