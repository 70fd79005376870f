package survey

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/client"
	"kvorum/resp"
	"kvorum/rules/shared"
)

// Passwords and permissions that only a failover needs show in no metric. A probe reads them, and keeps only hashes. It tries no
// password, and repeats no question that was denied, because both would fill the server's ACL LOG.

const auditEvery = time.Minute // unless a command that may change the answers has run

// audit is what a server has told about its users and its replication settings. It does not change once it is reported.
type audit struct {
	denied      string // the command that the monitoring user may not send, as an ACL rule; nothing after it was asked
	disabled    bool   // that command is unknown to the server, whoever sends it
	accounts    map[string]shared.Account
	login       *shared.Login // nil if it is not known, or a client certificate may take its place
	minReplicas int           // min-replicas-to-write
	handsOver   bool          // it fails over before a shutdown

	lacks map[string][]string // by user: the permissions for a handover that it lacks here
}

// handoverUsers returns the users as whom servers would ask for a handover, after adding some.
func (s *Survey) handoverUsers(added ...string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.handsOverAs = slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.handsOverAs, added))))
	return s.handsOverAs
}

// maybeAudit adds the audit to a report, and renews it first if that is due.
func (p *probe) maybeAudit(r *report) error {
	users := p.s.handoverUsers()
	mayHaveLostReplicas := r.info.IsMaster() && !p.inCluster && p.s.memberCount.Load() > 1
	replicates := r.info.IsReplica() || r.info.ReplicaCount > 0 || mayHaveLostReplicas
	matters := !p.proxy && (replicates || (p.sentinel && len(users) > 0))
	if !matters || !r.info.RedisVersion.AtLeast(6, 0) || r.info.Persistence.Loading {
		return nil
	}

	summary := fmt.Sprint(r.info.RunID, r.info.Shared.Digest, users)
	for _, command := range []string{"config|set", "acl|setuser", "acl|deluser", "acl|load"} {
		summary += " " + r.commands["cmdstat_"+command]
	}
	outdated := p.audit != nil && p.audit.denied == "" && time.Since(p.auditedAt) > auditEvery
	if summary != p.audited || outdated {
		a := &auditor{probe: p, audit: new(audit)}
		a.askAccounts()
		if !p.sentinel {
			a.askSettings(r.info.Group.On)
		}
		if (p.sentinel || p.inCluster) && r.info.RedisVersion.AtLeast(7, 0) {
			a.askHandover(users)
		}
		if a.broken != nil {
			return a.broken
		}
		p.audit, p.audited, p.auditedAt = a.audit, summary, time.Now()
	}
	r.audit = p.audit
	return nil
}

// auditor makes one audit.
type auditor struct {
	*audit
	probe  *probe
	broken error // of the connection
}

// ask sends a command with a subcommand. A server may have disabled it, which prevents the check as a missing permission does.
func (a *auditor) ask(words ...string) (v resp.Value, ok bool) {
	if a.broken != nil || a.denied != "" {
		return v, false
	}
	v, err := a.probe.conn.Do(words...)
	if client.IsReply(err, "NOPERM", "ERR unknown command") {
		a.denied = strings.ToLower("+" + words[0] + "|" + words[1])
		a.disabled = !client.IsReply(err, "NOPERM")
	} else if !client.IsReply(err) {
		a.broken = err
	}
	return v, err == nil
}

func (a *auditor) askAccounts() {
	v, ok := a.ask("ACL", "LIST")
	if !ok {
		return
	}
	a.accounts = map[string]shared.Account{}
	for _, line := range v.Elems {
		name, rules, _ := strings.Cut(strings.TrimPrefix(string(line.Str), "user "), " ")
		a.accounts[name] = shared.AccountOf(shared.Entry{Value: rules})
	}
}

func (a *auditor) askSettings(synchronous bool) {
	complete := true
	get := func(name string) string { // Redis 6 takes only one name
		v, ok := a.ask("CONFIG", "GET", name)
		complete = complete && ok
		return client.Fields(v)[name]
	}
	login := shared.Login{User: get("masteruser"), AuthHash: shared.Hash(get("masterauth"))}
	if synchronous { // only then does requirepass stand in for masterauth
		login.OwnHash = shared.Hash(get("requirepass"))
	}
	byCertificate := login.AuthHash == "" && !slices.Contains([]string{"", "off"}, get("tls-auth-clients-user"))
	a.minReplicas, _ = strconv.Atoi(get("min-replicas-to-write")) // 0 if it is not known
	a.handsOver = strings.Contains(get("shutdown-on-sigterm"), "failover")
	if !complete || byCertificate {
		return
	}
	a.login = &login
	if a.handsOver {
		a.probe.s.handoverUsers(login.Name())
	}
}

// askHandover tries out what a master that shuts down would send here.
func (a *auditor) askHandover(users []string) {
	needed := map[string]string{"+info": "INFO", "+cluster|failover": "CLUSTER FAILOVER"}
	if a.probe.sentinel {
		needed = map[string]string{
			"+info": "INFO", "+sentinel|failover": "SENTINEL FAILOVER name", "+sentinel|get-master-addr-by-name": "SENTINEL GET-MASTER-ADDR-BY-NAME name",
		}
	}
	a.lacks = map[string][]string{}
	for _, user := range users {
		var missing []string
		for rule, command := range needed {
			if !a.accounts[user].Exists {
				missing = append(missing, rule)
			} else if v, ok := a.ask(append([]string{"ACL", "DRYRUN", user}, strings.Fields(command)...)...); ok && string(v.Str) != "OK" {
				missing = append(missing, rule)
			}
		}
		slices.Sort(missing)
		a.lacks[user] = missing
	}
}
