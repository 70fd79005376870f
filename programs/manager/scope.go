package manager

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/base/typo"
	"kvorum/base/usage"
)

// scope says which commands use some options. The other commands warn of them, because redis-cli accepts any option with any command.
//
// COMPAT: manager-options: redis-cli ignores such options silently, and suggests nothing for a mistyped one.
type scope struct {
	options  string // their first names, separated by blanks
	commands string // separated by ", "
	repair   bool   // they also apply wherever --resume finishes slot migrations
	refused  bool   // the other commands fail, instead of warning
}

const (
	reading   = "check, info, backup"
	migrating = "reshard, rebalance, drain"
	repairing = "fix, site promote"
	// resuming are the commands for which --resume finishes slot migrations.
	resuming = migrating + ", " + repairing + ", check, info, spread, call, backup"
)

// scopes has all options except those of every command.
var scopes = []scope{
	{options: "resume", commands: resuming + ", import"},
	{options: "replicas", commands: "create"},
	{options: "search-multiple-owners", commands: "check, " + repairing + ", " + migrating + ", create, add-node, meet, import, backup"},
	{options: "without", commands: "check", refused: true},
	{options: "misplaced", commands: "fix", refused: true},
	{options: "fix-with-unreachable-masters", commands: repairing, repair: true},
	{options: firstNames(spreadRows), commands: "spread", refused: true},
	{options: "only-masters only-replicas", commands: "call"},
	{options: "slave master-id", commands: "add-node"},
	{options: "from", commands: "reshard, import"},
	{options: "to slots", commands: "reshard"},
	{options: "weight use-empty-masters by threshold", commands: "rebalance"},
	{options: "simulate", commands: "rebalance, drain, spread"},
	{options: "ignore-standbys", commands: migrating + ", fix", refused: true},
	{options: "force", commands: migrating + ", fix", repair: true},
	{options: "key-by-key use-atomic-slot-migration", commands: migrating},
	{options: "timeout pipeline", commands: migrating + ", " + repairing, repair: true},
	{options: "replace", commands: migrating + ", " + repairing + ", import", repair: true},
	{options: firstNames(promoteRows), commands: "site promote", refused: true},
	{options: "master-name sentinel-user sentinel-password", commands: "import", refused: true},
	{options: firstNames(slices.Concat(importRows, poolRows)), commands: "import"},
}

func firstNames(rows []option) string {
	var names []string
	for _, row := range rows {
		names = append(names, row.name())
	}
	return strings.Join(names, " ")
}

// scopeOf returns the first scope that has an option, or nil for an option of every command.
func scopeOf(name string) *scope {
	for i, s := range scopes {
		if slices.Contains(strings.Fields(s.options), name) {
			return &scopes[i]
		}
	}
	return nil
}

func isAmong(command, list string) bool { return slices.Contains(strings.Split(list, ", "), command) }

// uses reports whether the option with this first name can have an effect on a command.
func (o *options) uses(command, name string) bool {
	s := scopeOf(name)
	if s == nil || isAmong(command, s.commands) {
		return true
	}
	return s.repair && o.Resume && isAmong(command, resuming)
}

// givenOption is an option on the command line.
type givenOption struct {
	name  string // its first name
	word  string // as it was written, without the value
	empty bool   // its value is "", as from a script's unset variable; that is never refused
}

// checkScopes adds a warning for each given option that the command ignores, or returns an error if it refuses one.
func (o *options) checkScopes(command string, given []givenOption) error {
	for _, g := range given {
		if o.uses(command, g.name) {
			continue
		}
		s := scopeOf(g.name)
		if s.refused && !g.empty {
			return fmt.Errorf("%s is an option of %s", g.word, s.commands)
		}
		if g.name == "simulate" && (o.Resume || !isAmong(command, reading)) && !o.DryRun {
			return fmt.Errorf("%s is an option of %s, and %s would make real changes. Use --dry-run", g.word, s.commands, command)
		}
		warning := fmt.Sprintf("Warning: %s ignores %s, which is an option of %s.", command, g.word, s.commands)
		if !slices.Contains(o.warnings, warning) {
			o.warnings = append(o.warnings, warning)
		}
	}
	return nil
}

// isOptionAnywhere reports whether a word is an option even behind the command that call sends. Whoever asks for no changes must get none.
func isOptionAnywhere(word string) bool {
	return word == "--dry-run" || word == "--simulate" || strings.HasPrefix(word, "--cluster-")
}

// warnOfSentOption adds a warning if an argument of the command that call sends looks like an option of call.
func (o *options) warnOfSentOption(word string, sections []optionSection) {
	if row := findOption(word, sections); row != nil && strings.HasPrefix(word, "--") && o.uses("call", row.name()) {
		o.warnings = append(o.warnings, fmt.Sprintf("Warning: %s is sent to the nodes as an argument. Options go before the command.", word))
	}
}

// unknownOption returns the error for a word that names no option, with the one that was probably meant. Among equally close options it
// prefers those of the command.
func (o *options) unknownOption(command, word string) error {
	var own, others []string
	for _, s := range optionSections() {
		for _, row := range s.rows {
			long := slices.DeleteFunc(strings.Fields(row.names), func(name string) bool { return len(name) == 1 })
			if o.uses(command, row.name()) {
				own = append(own, long...)
			} else {
				others = append(others, long...)
			}
		}
	}

	name, _, _ := usage.CutAssignment(word)
	name, prefixed := strings.CutPrefix(strings.TrimLeft(name, "-"), "cluster-")
	meant := typo.Closest(name, append(own, others...))
	if meant == "" {
		return usage.BadOption(word)
	}
	if prefixed {
		meant = "cluster-" + meant
	}
	return fmt.Errorf("%w\nDid you mean --%s?", usage.BadOption(word), meant)
}
