package reference

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvorum/command"
	"kvorum/command/all"
	"kvorum/programs/cmdline/guide"
)

// groups are the groups of COMMAND DOCS in the order of the page.
var groups = []struct{ name, title string }{
	{"string", "Strings"}, {"bitmap", "Bitmaps"}, {"hyperloglog", "HyperLogLog"}, {"hash", "Hashes"}, {"list", "Lists"},
	{"set", "Sets"}, {"sorted-set", "Sorted sets"}, {"stream", "Streams"}, {"geo", "Geospatial indexes"}, {"generic", "Keys"},
	{"json", "JSON"}, {"bf", "Bloom filters"}, {"cf", "Cuckoo filters"}, {"cms", "Count-min sketches"}, {"topk", "Top-k"}, {"tdigest", "T-digests"},
	{"pubsub", "Pub/Sub"}, {"transactions", "Transactions"}, {"scripting", "Scripts and functions"},
	{"connection", "Connections"}, {"server", "Server"}, {"cluster", "Cluster"}, {"sentinel", "Sentinel"},
}

func TestCommandsPageIsFresh(t *testing.T) {
	server, err := command.NewTable(all.Families()...)
	if err != nil {
		t.Fatal(err)
	}
	sentinel, err := all.SentinelTable()
	if err != nil {
		t.Fatal(err)
	}
	specs := slices.Clone(server.Specs())
	var shared []string // commands that both a server and a Sentinel have
	for _, spec := range sentinel.Specs() {
		if spec.Group == "sentinel" {
			specs = append(specs, spec)
		} else if spec.Parent == nil {
			shared = append(shared, commandName(spec))
		}
	}
	slices.Sort(shared)
	slices.SortFunc(specs, func(a, b *command.Spec) int { return strings.Compare(commandName(a), commandName(b)) })

	rows := map[string]string{}
	for _, spec := range specs {
		if spec.Handler != nil { // a container without a handler is listed through its subcommands
			rows[spec.Group] += commandRow(spec)
		}
	}
	var b strings.Builder
	for _, group := range groups {
		fmt.Fprintf(&b, "### %s\n\n%s%s\n", group.title, header("Command", "Description", "ACL categories"), rows[group.name])
		delete(rows, group.name)
	}
	for name := range rows {
		t.Errorf("the group %q has no title in this test", name)
	}
	fmt.Fprintf(&b, "Apart from these, a Sentinel accepts only %s.\n", code(shared...))
	checkBlock(t, "docs/reference/commands.md", "commands", b.String())
}

func commandName(spec *command.Spec) string {
	return strings.ToUpper(strings.ReplaceAll(spec.FullName(), "|", " "))
}

func commandRow(spec *command.Spec) string {
	syntax := (&guide.Command{Args: spec.Args}).Syntax()
	description := spec.Summary
	if spec.Deprecated != "" {
		description += " Deprecated"
		if spec.ReplacedBy != "" {
			description += ": use " + strings.ReplaceAll(spec.ReplacedBy, "`!", "`") // "!" marks a word that is no command
		}
		description += "."
	}
	categories := strings.ReplaceAll(strings.Join(spec.AllCategories().Names(), " "), "@", "")
	return row(code(strings.TrimSpace(commandName(spec)+" "+syntax)), description, categories)
}
