package manager

import (
	"io"
	"slices"
	"strings"
	"testing"

	"kvorum/admin"
	"kvorum/kvorumtest"
)

func TestIgnoredOptionChangesOnlyStandardError(t *testing.T) {
	t.Parallel()
	node := kvorumtest.Cluster(t, 1, 0).Addr()
	var plain, out, errOut strings.Builder
	Main([]string{"rebalance", node}, nil, &plain, io.Discard)
	status := Main([]string{"rebalance", node, "--slots", "5"}, nil, &out, &errOut)
	const want = "Warning: rebalance ignores --slots, which is an option of reshard.\n"
	if status != 0 || out.String() != plain.String() || errOut.String() != want {
		t.Errorf("status %d, output %q, errors %q", status, &out, &errOut)
	}
}

func TestScopesOfOptions(t *testing.T) {
	for line, want := range map[string]string{
		"--cluster-replica --cluster create a:1 b:1": "Warning: create ignores --cluster-replica, which is an option of add-node.\n",
		"info a:1 --from-pass=secret --from-pass x":  "Warning: info ignores --from-pass, which is an option of import.\n",
		"site status a:1 --copy":                     "Warning: site status ignores --copy, which is an option of import.\n",
		"check a:1 --master-name=":                   "Warning: check ignores --master-name, which is an option of import.\n",
		"reshard a:1 --simulate":                     "--simulate is an option of rebalance, drain, spread, and reshard would make real changes. Use --dry-run",
		"check a:1 --simulate":                       "Warning: check ignores --simulate, which is an option of rebalance, drain, spread.\n",
		"import a:1 --resume --pipeline 5":           "Warning: import ignores --pipeline, which is an option of reshard, rebalance, drain, fix, site promote.\n",
		"check a:1 --pipeline 5 --resume":            "",
		"info a:1 --yes --verbose --dry-run -a x":    "",
		"call a:1 echo --slots":                      "",
		"call a:1 lrange l -4 -6":                    "",
		"call a:1 del k --only-masters":              "Warning: --only-masters is sent to the nodes as an argument. Options go before the command.\n",
		"call a:1 del k --simulate":                  "--simulate is an option of rebalance, drain, spread, and call would make real changes. Use --dry-run",
		"check a:1 --master-name shop":               "--master-name is an option of import",
		"fix a:1 --async":                            "--async is an option of site promote",
	} {
		var have strings.Builder
		if _, _, err := prepare(strings.Fields(line), admin.Console{Err: &have}); err != nil {
			have.WriteString(err.Error())
		}
		if have.String() != want {
			t.Errorf("%s:\nhave %q\nwant %q", line, &have, want)
		}
	}
}

func TestScopesAgreeWithTheHelp(t *testing.T) {
	sections := optionSections()
	for _, s := range sections[2:] { // the first two are for every command
		for _, row := range s.rows {
			if scopeOf(row.name()) == nil {
				t.Errorf("--%s has no row in scopes", row.name())
			}
		}
	}
	for _, c := range commands() {
		for listed := range strings.SplitSeq(c.options, ",") {
			if name, _, _ := strings.Cut(listed, " "); !new(options).uses(c.name, name) {
				t.Errorf("%s warns of --%s, which its help lists", c.name, name)
			}
		}
	}
	for _, s := range scopes {
		for name := range strings.SplitSeq(s.commands, ", ") {
			if !slices.ContainsFunc(commands(), func(c subcommand) bool { return c.name == name }) {
				t.Errorf("scopes names the unknown command %q", name)
			}
		}
	}
}

func TestMistypedOptionGetsASuggestion(t *testing.T) {
	for line, want := range map[string]string{
		"reshard --slost 5":              "--slots?",
		"import --form=b:1":              "--from?",
		"--dryrun fix":                   "--dry-run?",
		"fix -yes":                       "--yes?",
		"rebalance --cluster-treshold 1": "--cluster-threshold?",
		"create --replicax":              "--replicas?",
		"add-node --replicax":            "--replica?",
		"check --nothing":                "",
		"check --a":                      "",
		"check --":                       "",
	} {
		_, _, _, err := parse(strings.Fields(line))
		if err == nil {
			t.Fatalf("%s is accepted", line)
		}
		if _, have, _ := strings.Cut(err.Error(), "\nDid you mean "); have != want {
			t.Errorf("%s: %v; want %q", line, err, want)
		}
	}
}
