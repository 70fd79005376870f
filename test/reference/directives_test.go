package reference

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"kvorum/config"
)

const directivesPage = "docs/reference/directives.md"

// notOwn are the directives in kvorum.conf that Redis, RedisBloom or Valkey has, and that the recorded CONFIG GET of version 7.2 lacks.
var notOwn = []string{
	"port", "dir", "unixsocket", "log-format", "log-timestamp-format",
	"cluster-databases", "cluster-slot-migration-log-max-len", "cluster-slot-stats-enabled",
	"commandlog-request-larger-than", "commandlog-reply-larger-than", "commandlog-large-request-max-len", "commandlog-large-reply-max-len",
	"bf-error-rate", "bf-initial-size", "bf-expansion-factor",
	"cf-initial-size", "cf-bucket-size", "cf-max-iterations", "cf-expansion-factor", "cf-max-expansions",
}

// kvorum's own directives are shown with their paragraphs of kvorum.conf, so that they are explained in one place.
func TestOwnDirectivesAreFresh(t *testing.T) {
	recorded := read(t, "config/testdata/defaults.txt") + read(t, "config/testdata/defaults-tls.txt")
	foreign := append(captures(`(?m)^([a-z]\S*)`, recorded), notOwn...)
	var b strings.Builder
	for paragraph := range strings.SplitSeq(read(t, "kvorum.conf"), "\n\n") {
		own := slices.DeleteFunc(captures(`(?m)^#([a-z]\S*)`, paragraph), func(name string) bool { return slices.Contains(foreign, name) })
		if len(own) == 0 {
			continue
		}
		var comment, defaults string
		for line := range strings.Lines(paragraph + "\n") {
			if text, ok := strings.CutPrefix(line, "# "); ok || line == "#\n" {
				comment += strings.TrimPrefix(text, "#")
			} else {
				defaults += strings.TrimPrefix(line, "#")
			}
		}
		fmt.Fprintf(&b, "### %s\n\n```\n%s```\n\n%s\n", strings.Join(own, ", "), defaults, comment)
	}
	checkBlock(t, directivesPage, "own", b.String())
}

func TestDirectiveTablesAreFresh(t *testing.T) {
	effective := header("Directive", "Default", "Values", "CONFIG SET", "Aliases")
	ignored := header("Directive", "Why it has no effect")
	byName := func(a, b *config.Directive) int { return strings.Compare(a.Name, b.Name) }
	for _, d := range slices.SortedFunc(config.Directives, byName) {
		aliases := slices.DeleteFunc([]string{d.Alias, d.Newer}, func(name string) bool { return name == "" })
		if !d.Effective() {
			ignored += row(code(append([]string{d.Name}, aliases...)...), d.NoEffect)
			continue
		}
		name := code(d.Name)
		if d.Flags&config.Hidden != 0 {
			name += " (hidden)"
		}
		effective += row(name, defaultOf(d), valuesOf(d), mutability(d), code(aliases...))
	}
	checkBlock(t, directivesPage, "effective", effective)
	checkBlock(t, directivesPage, "ignored", ignored)
}

func defaultOf(d *config.Directive) string {
	if d.Default == "" {
		return ""
	}
	return code(d.Default)
}

// valuesOf describes the values that a directive accepts.
func valuesOf(d *config.Directive) string {
	var words []string
	for _, value := range d.Enum {
		words = append(words, value.Name)
	}
	switch d.Kind {
	case config.KindBool:
		return code("yes", "no")
	case config.KindEnum:
		return code(words...)
	case config.KindEnumSet:
		return "one or more of " + code(words...)
	case config.KindMemory:
		return "size"
	case config.KindMemoryOrPercent:
		return "size or percentage"
	case config.KindInt:
		unit := cmp.Or(d.Unit, "integer")
		if d.Max >= math.MaxInt32 { // only the limit of a C type
			return unit
		}
		return fmt.Sprintf("%s, %d to %d", unit, d.Min, d.Max)
	}
	return d.Kind.String()
}

func mutability(d *config.Directive) string {
	switch {
	case d.Flags&config.Immutable != 0:
		return "no"
	case d.Flags&config.Protected != 0:
		return "protected"
	}
	return "yes"
}
