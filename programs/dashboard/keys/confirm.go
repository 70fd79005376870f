package keys

import (
	"slices"
	"strings"

	"kvorum/admin/reach"
	"kvorum/command"
	"kvorum/command/sentinelcmd"
)

// The console asks before each command that the command table calls dangerous, and before each write without keys. The table does not
// tell which dangerous commands only report something, so these are listed. A new command is thus confirmed until somebody lists it.

// harmless lists dangerous commands that lose no data, and interrupt nobody. An entry may have a further word.
var harmless = []string{
	"info", "role", "lastsave", "bgsave", "bgrewriteaof", "sort", "sort_ro", "restore", "pfselftest", "latency", "slowlog", "commandlog", "hotkeys",
	"acl dryrun", "acl getuser", "acl list", "acl log", "acl users", "client list", "client unpause", "config get", "config resetstat", "module list",
	"shared digest", "shared dump", "shared status",
	"cluster count-failure-reports", "cluster getslotmigrations", "cluster replicas", "cluster slaves", "cluster migration status", "cluster site nodes",
	"sentinel ckquorum", "sentinel config get", "sentinel explain", "sentinel get-master-addr-by-name", "sentinel get-primary-addr-by-name",
	"sentinel info-cache", "sentinel master", "sentinel masters", "sentinel myid", "sentinel pending-scripts", "sentinel primaries", "sentinel primary",
	"sentinel replicas", "sentinel sentinels", "sentinel slaves",
}

// isGrave reports whether a command needs a confirmation.
func isGrave(words []string) bool {
	name := ""
	for _, word := range words[:min(len(words), 3)] {
		name = strings.TrimPrefix(name+" "+strings.ToLower(word), " ")
		switch {
		case slices.Contains(harmless, name):
			return false
		case name == "config set":
			return changesGraveSetting(words[2:])
		case name == "script flush": // the table does not count scripts as data
			return true
		}
	}
	spec := commands().Lookup([]byte(words[0]))
	if strings.EqualFold(words[0], "sentinel") {
		spec = sentinelcmd.Specs()[0]
	}
	if spec == nil { // a typing error, or a command of a module
		return false
	}
	if len(spec.Subs) > 0 && len(words) > 1 {
		spec = spec.Sub([]byte(words[1]))
	}
	if spec == nil { // a subcommand of another server, such as a newer one
		return true
	}
	return spec.AllCategories()&command.CatDangerous != 0 || spec.Flags&command.Write != 0 && len(spec.Keys) == 0
}

func changesGraveSetting(pairs []string) bool {
	for i := 0; i < len(pairs); i += 2 {
		if !reach.Harmless(strings.ToLower(pairs[i])) {
			return true
		}
	}
	return false
}
