package sentinel

import (
	"cmp"
	"strings"
)

// A failover fails if a data server refuses one of its commands, and nobody notices before the night
// in which it matters. So each time when a Sentinel connects to a server it sends all of these
// commands, in forms that change nothing. EXPLAIN and the log name those that are refused. Other
// Sentinels are asked about a master that may well work.

// recheckMs is the time after which a server is asked again that has refused something.
const recheckMs = 60 * 1000

// rightsNeeded are the commands of a failover. Each one ends with an error before it does anything,
// unless the server refuses it earlier.
var rightsNeeded = [...][]string{
	{"SLAVEOF", "nobody", "nowhere"},     // not a port
	{"CLIENT", "KILL", "TYPE", "nobody"}, // not a type of clients
	{"MULTI"},
	{"GET"}, // without a key it is an error, and makes EXEC drop the transaction
	{"CONFIG", "REWRITE"},
	{"EXEC"},
}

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
	if !l.lacksRights() {
		return ""
	}
	if login := cmp.Or(l.refused["AUTH"], l.refused["PING"]); login != "" {
		return "refuses to authenticate this Sentinel: " + strings.TrimSuffix(login, ".") + ". Check sentinel-user and sentinel-pass"
	}
	return "refuses " + rightToAsk + ": " + strings.TrimSuffix(l.refused[rightToAsk], ".") + ". Grant this permission to the user of sentinel-user"
}

// lacksRights reports whether another Sentinel refuses what an election needs. If only the login fails, the other Sentinel
// serves its default user, who may have all rights.
func (l *instanceLink) lacksRights() bool {
	return l.refused["PING"] != "" || l.refused[rightToAsk] != ""
}

// checkRights finds out whether the server refuses what a failover needs.
func (l *instanceLink) checkRights(w *Watch) {
	for _, words := range rightsNeeded {
		l.send(request{}, w.words(words[0], words[1:]...))
	}
}

// commandOf returns the name of a request's command, with that of its subcommand.
func commandOf(words []string) string {
	switch words[0] {
	case "CLIENT", "CONFIG", "SCRIPT", "SENTINEL":
		return words[0] + " " + words[1]
	}
	return words[0]
}

// isRefusal reports whether an error says that the Sentinel may not use a command.
func (l *instanceLink) isRefusal(text string) bool {
	kind, _, _ := strings.Cut(text, " ")
	return kind == "NOAUTH" || kind == "WRONGPASS" || kind == "NOPERM" ||
		l.node != nil && l == l.node.messages && strings.HasPrefix(text, "ERR unknown command")
}
