package client

import (
	"slices"
	"strings"
)

// The names of the connections on which kvorum's own programs poll servers, as CLIENT LIST shows them.
const (
	DashboardName = "kvorum-dashboard"
	UpName        = "kvorum-up"
)

// HealthName is the name of a connection of kvorum health on which its user may lack a permission.
const HealthName = "kvorum-health"

// PasswordCheckName is the name of the connections on which a proxy checks the passwords of its clients.
const PasswordCheckName = "kvorum-proxy-auth"

// BackupName is the name of the connections on which kvorum backup run reads replication streams. A server remembers having had one.
const BackupName = "kvorum-backup"

// RestoreUser is a disabled ACL user, which the servers that replace a lost site have until kvorum host restore has filled them.
const RestoreUser = "awaiting-restore"

// SetName returns the command that names a connection and leaves it in RESP2. Unlike CLIENT SETNAME, HELLO needs no ACL permission.
func SetName(name string) []string { return []string{"HELLO", "2", "SETNAME", name} }

// TurnsAway reports whether an error reply is one that a server sends to a new connection before it closes it, whatever the command.
func TurnsAway(reply string) bool {
	return strings.HasPrefix(reply, "ERR max number of clients") || strings.HasPrefix(reply, "DENIED")
}

// pollCommands read a server's state. None of them touches keys or changes anything.
var pollCommands = []string{"hello", "info", "cluster|info", "cluster|nodes", "cluster|getslotmigrations", "config|get", "acl|list", "acl|dryrun", "pubsub|numsub"}

// IsPoll reports whether a command on a connection with a name is one that the dashboard or kvorum up repeats all the time. On a busy
// host such polls would push the requests of applications out of the slow log. command is in lower case, as in cluster|info.
func IsPoll(connName, command string) bool {
	return (connName == DashboardName || connName == UpName) && slices.Contains(pollCommands, command)
}
