package backend

import (
	"bytes"
	"net"
	"regexp"
	"strconv"
	"strings"

	"kvorum/client"
	"kvorum/proxy/wire"
)

// Refusal says why a server has not executed a request that may succeed later or elsewhere.
type Refusal uint8

// The values of Refusal.
const (
	NotRefused Refusal = iota
	Moved              // another node serves the slot
	Asked              // the slot moves, and another node has the key
	Unsettled          // the slot moves, and both nodes have some of the keys
	Unable             // the server is down, is no master, has too few replicas, loads its data, or finds its cluster down
	NoScript           // the server does not have the script
	Outdated           // the request was not sent: its slot of Codis has changed, or is locked
)

// refusals are the beginnings of such errors. They are longer than the codes, because a script can return errors of its own after
// it has changed data.
var refusals = []struct {
	begins  string
	why     Refusal
	cluster bool // only nodes of a cluster send it
}{
	{"TRYAGAIN Multiple keys request during rehashing", Unsettled, true},
	{"CLUSTERDOWN The cluster is down", Unable, true},
	{"CLUSTERDOWN Hash slot not served", Unable, true},
	{"CLUSTERDOWN This node is fenced", Unable, true},
	{"READONLY You can't write against a read only", Unable, false},
	{"READONLY Can not run script with write flag on readonly", Unable, false},
	{demotedSince, Unable, false},
	{uncommittedRead, Unable, false},
	{"NOREPLICAS Not enough good replicas", Unable, false},
	{"LOADING Redis is loading", Unable, false},
	{"LOADING Valkey is loading", Unable, false},
	{"MASTERDOWN Link with MASTER is down", Unable, false},
	{unblockedByDemotion, Unable, false},
}

// unblockedByDemotion ends a blocking command at a master that becomes a replica. The server then closes the connection.
const unblockedByDemotion = "UNBLOCKED force unblock from blocking operation, instance state changed"

// With min-sync-replicas a server withholds the replies that it cannot commit. It sends one of these errors in place of each, whatever
// the request was, and closes the connection. The first two say that none of the requests has changed data.
const (
	demotedSince    = "READONLY This server has ceased to be the master"
	uncommittedRead = "NOREPLICAS Too few replicas have confirmed the data"
	unconfirmed     = "UNCONFIRMED The request was executed" // is no refusal: the request is never sent again
)

// IsWithheld reports whether a reply is one of these three errors.
func IsWithheld(reply []byte) bool {
	text, isError := bytes.CutPrefix(reply, []byte("-"))
	return isError && (bytes.HasPrefix(text, []byte(demotedSince)) || bytes.HasPrefix(text, []byte(uncommittedRead)) ||
		bytes.HasPrefix(text, []byte(unconfirmed)))
}

// isFromFormerMaster reports whether a reply says that the request has reached a server that was no longer the master, and has had no
// effect there. Without the last words, a message may have been delivered.
func isFromFormerMaster(reply []byte) bool {
	return bytes.HasPrefix(reply, []byte("-"+demotedSince)) && bytes.HasSuffix(reply, []byte("has had no effect.\r\n"))
}

// MayHavePublished reports whether a message may have been delivered although its reply is an error.
func MayHavePublished(reply []byte) bool { return IsWithheld(reply) && !isFromFormerMaster(reply) }

// refusesOnlyWrites reports whether a reply is the error of min-replicas-to-write, whose server goes on answering reads.
func refusesOnlyWrites(reply []byte) bool {
	return bytes.HasPrefix(wire.ErrorText(reply), []byte("NOREPLICAS Not enough good replicas to write"))
}

// RefusalOf returns what a reply means in a pool.
func RefusalOf(reply []byte, o *Settings) Refusal {
	if len(reply) == 0 || reply[0] != '-' {
		return NotRefused
	}
	if bytes.HasPrefix(reply, []byte("-NOSCRIPT No matching script")) {
		return NoScript
	}
	if !o.Follows && !o.ReadReplicas {
		return NotRefused
	}
	text := wire.ErrorText(reply)
	if o.Migration != "" && refusesForMove(text) {
		return Unable
	}
	inCluster := o.Cluster || o.Migration != ""
	for _, r := range refusals {
		if bytes.HasPrefix(text, []byte(r.begins)) && (!r.cluster || inCluster) {
			return r.why
		}
	}
	switch {
	case !inCluster || !redirection.Match(text):
		return NotRefused
	case text[0] == 'M':
		return Moved
	}
	return Asked
}

// redirection is the whole text of MOVED and ASK.
var redirection = regexp.MustCompile(`^(MOVED|ASK) \d+ \S*:\d+$`)

// refusesForMove reports whether the text of an error is one of those that only an old server sends at the end of a move. Redis before 5.0
// says "slaves", and before 7.0 it wraps the error of a script; the script has changed nothing, because its first write is refused.
func refusesForMove(text []byte) bool {
	return bytes.HasPrefix(text, []byte("NOREPLICAS Not enough good slaves")) ||
		bytes.HasPrefix(text, []byte("ERR Error running script")) && bytes.Contains(text, []byte("-READONLY You can't write against a read only"))
}

// Redirection returns the address in MOVED or ASK, "" if it has none. from is the address of the node that has sent the reply: a node
// may leave out a host that is its own.
func Redirection(reply []byte, from string) string {
	words := strings.Fields(string(wire.ErrorText(reply)))
	if len(words) < 3 {
		return ""
	}
	colon := strings.LastIndexByte(words[2], ':')
	port, err := strconv.Atoi(words[2][colon+1:])
	if colon < 0 || err != nil {
		return ""
	}
	host := strings.Trim(words[2][:colon], "[]")
	if host == "" || host == "?" {
		if host, _, err = net.SplitHostPort(from); err != nil {
			return ""
		}
	}
	return client.Address(host, port)
}

// CannotWork reports whether an error counts towards the ejection of its server: it loads its data, runs a script that does not
// end, or is out of memory.
func CannotWork(b []byte) bool {
	return isLoading(b) || bytes.HasPrefix(b, []byte("-BUSY ")) || bytes.HasPrefix(b, []byte("-OOM "))
}
