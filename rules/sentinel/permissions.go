package sentinel

import (
	"cmp"
	"strings"
)

// A failover may fail if a data server refuses one of its commands, and nobody notices before the night
// in which it matters. So each time when a Sentinel connects to a server it sends all of these
// commands, in forms that change nothing. EXPLAIN and the log name those that are refused. Other
// Sentinels are asked about a master that may well work.

// recheckMs is the time after which a server is asked again that has refused something.
const recheckMs = 60 * 1000

// permissionsNeeded are the commands of a failover. Each one ends with an error before it does anything,
// unless the server refuses it earlier.
var permissionsNeeded = [...][]string{
	{"SLAVEOF", "nobody", "nowhere"},     // not a port
	{"CLIENT", "KILL", "TYPE", "nobody"}, // not a type of clients
	{"MULTI"},
	{"GET"}, // without a key it is an error, and makes EXEC drop the transaction
	{"CONFIG", "REWRITE"},
	{"EXEC"},
}

// Commands that a failover can do without, as commandOf names them.
const (
	configRewrite = "CONFIG REWRITE"
	clientKill    = "CLIENT KILL"
)

// unknownCommand begins the error for a command that rename-command has disabled.
const unknownCommand = "ERR unknown command"

// rightToAsk is the command by which Sentinels agree that a master is down, and vote.
const rightToAsk = "SENTINEL is-master-down-by-addr"

// checkPeer finds out who is at the other end of a link to a Sentinel, and whether it would vote.
func (l *instanceLink) checkPeer() {
	l.send(request{kind: askIdentity}, []string{"SENTINEL", "MYID"})
	l.peers[0].watch.ask(l.peers[0], 0, "*")
}

// isUsable reports whether another Sentinel can vote in an election.
//
// COMPAT: sentinel-quorum: Redis counts each Sentinel that answers PING, also one that refuses to vote.
func (p *Peer) isUsable() bool { return p.downSince == 0 && p.problem() == "" }

// problem returns why a Sentinel that answers cannot vote, and what to do; "" if it can.
func (p *Peer) problem() string {
	l := p.link
	if l == nil {
		return "has no valid address"
	}
	if l.runID != "" && l.runID != p.RunID {
		at := "another Sentinel (" + l.runID + ")"
		if l.runID == p.watch.machine.id {
			at = "this Sentinel itself"
		}
		return "announces an address at which " + at + " answers. Give each one an address of its own with sentinel announce-ip and announce-port"
	}
	if !l.lacksPermissions() {
		return ""
	}
	if login := cmp.Or(l.refused["AUTH"], l.refused["PING"]); login != "" {
		return "refuses to authenticate this Sentinel: " + strings.TrimSuffix(login, ".") + ". Check sentinel-user and sentinel-pass"
	}
	return "refuses " + rightToAsk + ": " + strings.TrimSuffix(l.refused[rightToAsk], ".") + ". Grant this permission to the user of sentinel-user"
}

// lacksPermissions reports whether another Sentinel refuses what an election needs. If only the login fails, the other Sentinel
// serves its default user, who may have all permissions.
func (l *instanceLink) lacksPermissions() bool {
	return l.refused["PING"] != "" || l.refused[rightToAsk] != ""
}

// checkPermissions finds out whether the server refuses what a failover needs.
func (l *instanceLink) checkPermissions(w *Watch) {
	for _, words := range permissionsNeeded {
		l.send(request{}, w.words(words[0], words[1:]...))
	}
}

// recheckPermissions repeats checkPermissions after a server has reported a change of permissions. A periodic check would instead show up in
// the error statistics of healthy servers. It uses the link for commands, because a new link might fail during a change of passwords.
func (n *Node) recheckPermissions() {
	if !strings.Contains(n.refused["EXEC"], unknownCommand) { // without EXEC, the link would stay in its transaction
		n.commands.checkPermissions(n.watch)
	}
}

// commandOf returns the name of a request's command, with that of its subcommand.
func commandOf(words []string) string {
	switch words[0] {
	case "CLIENT", "CONFIG", "SCRIPT", "SENTINEL":
		return strings.Join(words[:min(2, len(words))], " ")
	}
	return words[0]
}

// originalName is commandOf for a request whose command may have been renamed.
func (l *instanceLink) originalName(words []string) string {
	if l.node == nil || len(l.node.watch.Renamed) == 0 {
		return commandOf(words)
	}
	for _, name := range [...]string{"AUTH", "PING", "INFO", "SUBSCRIBE", "SLAVEOF", "EXEC", "CONFIG", "CLIENT"} {
		if l.node.watch.Renamed[name] == words[0] {
			return commandOf(append([]string{name}, words[1:]...))
		}
	}
	return commandOf(words)
}

// isRefusal reports whether an error says that the Sentinel may not use a command, or that a data server has disabled it.
func (l *instanceLink) isRefusal(kind requestKind, text string) bool {
	text = strings.TrimPrefix(text, "EXECABORT Transaction discarded because of: ") // the refusal of EXEC itself
	if strings.HasPrefix(text, unknownCommand) {
		// Old servers lack ROLE and FAILOVER, and a refusal of PING stands for a failed login.
		return l.node != nil && kind != askRole && kind != askHandover && kind != askPing
	}
	code, _, _ := strings.Cut(text, " ")
	return code == "NOAUTH" || code == "WRONGPASS" || code == "NOPERM"
}

// refuses reports whether a server refused a command when it was last sent.
func (n *Node) refuses(command string) bool { return n.refused[command] != "" }

// loginRefusal returns the error that shows a failed authentication, or "".
func (n *Node) loginRefusal() string { return cmp.Or(n.refused["AUTH"], n.refused["PING"]) }

// essentialRefusal returns a refused command without which a server cannot take part in a failover, or "".
func (n *Node) essentialRefusal() string {
	for _, command := range [...]string{"PING", "INFO", "SLAVEOF", "EXEC"} {
		switch {
		case !n.refuses(command):
			// The server accepts the command.
		case strings.Contains(n.refused[command], "NOAUTH"):
			return "AUTH"
		case command == "EXEC" && n.refuses("MULTI"): // the commands run one by one
		default:
			return command
		}
	}
	return ""
}
