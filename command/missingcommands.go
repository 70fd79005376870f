package command

import (
	"slices"
	"strings"
)

// Commands of Redis 8 and Valkey 9 that kvorum does not have. Their configuration and ACL files name them, and must load.

// An absentFeature is a group of such commands.
type absentFeature struct {
	name     string // for the error reply
	commands []string
}

var absentFeatures = []absentFeature{
	{"arrays", strings.Fields(`arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext
		arop arring arscan arseek arset`)},
	{"vector sets", strings.Fields("vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim")},
	{"filters in the format of valkey-bloom", []string{"bf.load"}},
}

// A BundledModule is a module that the official images of Redis, Redis Stack or Valkey load.
type BundledModule struct {
	Files      []string // names of the library, without a directory
	Commands   []string // prefixes of the names of its commands; nil if kvorum lacks none of them
	Categories []string // its ACL categories
	Settings   []string // prefixes of the names of its directives
}

// CompatModule is the file of the module with which Redis Stack 7 skips the auxiliary data that RedisGraph has left in RDB files.
const CompatModule = "rediscompat.so"

// BundledModules must not be changed.
var BundledModules = []BundledModule{
	{[]string{"rejson.so", "librejson.so", "libjson.so"}, nil, nil, []string{"json."}},
	{[]string{"redisbloom.so"}, nil, nil, nil},
	{[]string{"libvalkey_bloom.so"}, nil, nil, []string{"bf."}},
	{[]string{"redisearch.so", "libsearch.so"}, []string{"ft."}, []string{"search"}, []string{"search-", "search."}},
	{[]string{"redistimeseries.so"}, []string{"ts."}, []string{"timeseries"}, []string{"ts-"}},
	{[]string{"redisgears.so"}, []string{"tfcall", "tfunction", "redisgears_2.", "rg."}, nil, []string{"redisgears_2."}},
	{[]string{"redisgraph.so"}, []string{"graph."}, nil, nil},
	{[]string{CompatModule}, nil, nil, nil},
	{[]string{"libvalkey_ldap.so"}, []string{"ldap."}, nil, nil}, // its directives stop the start: authentication depends on them
}

// absentFeatureOf returns the feature that has a command, whose name is in lower case; "" if there is none.
func absentFeatureOf(name string) string {
	for _, f := range absentFeatures {
		if slices.Contains(f.commands, name) {
			return f.name
		}
	}
	return ""
}

// IsAbsent reports whether name is a command or an "@category" that only the newer servers or their bundled modules have.
//
// COMPAT: absent-commands: ACL rules and rename-command may name them.
func IsAbsent(name string) bool {
	name = asciiLower(name)
	if category, ok := strings.CutPrefix(name, "@"); ok {
		return category == "array" || slices.ContainsFunc(BundledModules, func(m BundledModule) bool { return slices.Contains(m.Categories, category) })
	}
	for _, m := range BundledModules {
		for _, prefix := range m.Commands {
			if rest, ok := strings.CutPrefix(name, prefix); ok {
				return !strings.HasSuffix(name, ".") && strings.Trim(rest, "abcdefghijklmnopqrstuvwxyz_|") == ""
			}
		}
	}
	return absentFeatureOf(name) != ""
}
