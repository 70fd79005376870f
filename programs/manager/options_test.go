package manager

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

// The spellings of redis-cli, of redis-trib and the short one mean the same.
func TestSpellingsOfOptions(t *testing.T) {
	t.Setenv("REDISCLI_CLUSTER_YES", "")
	for _, line := range []string{
		"--cluster create a:1 b:2 --cluster-replicas 1 --cluster-yes -a secret",
		"--cluster-yes -a secret --cluster create a:1 b:2 --cluster-replicas 1",
		"create --replicas 1 --password secret --yes a:1 b:2",
		"-4 create a:1 --yes b:2 --pass secret --replicas 1",
	} {
		name, words, o, err := parse(strings.Fields(line))
		if err != nil || name != "create" || !slices.Equal(words, []string{"a:1", "b:2"}) || o.create.Replicas != 1 || !o.Yes || o.Dialer.Password != "secret" {
			t.Errorf("%s: %s %q %+v %v", line, name, words, o, err)
		}
	}
	for _, line := range []string{"rebalance a:1 --cluster-weight x=1 y=2 --cluster-yes", "rebalance --weight x=1 --weight y=2 --yes a:1"} {
		_, words, o, err := parse(strings.Fields(line))
		if err != nil || !slices.Equal(words, []string{"a:1"}) || !slices.Equal(o.rebalance.Weights, []string{"x=1", "y=2"}) || !o.Yes {
			t.Errorf("%s: %q %+v %v", line, words, o, err)
		}
	}
	if _, words, _, err := parse(strings.Fields("call a:1 lrange l 0 -1")); err != nil || !slices.Equal(words, []string{"a:1", "lrange", "l", "0", "-1"}) {
		t.Errorf("%q %v", words, err)
	}
}

func TestSpellingsOfValkey(t *testing.T) {
	t.Setenv("REDISCLI_CLUSTER_YES", "")
	t.Setenv("VALKEYCLI_CLUSTER_YES", "1")
	_, _, o, err := parse(strings.Fields("--cluster rebalance a:1 --cluster-use-atomic-slot-migration --cluster-use-empty-primaries --cluster-primaries-id x"))
	if err != nil || !o.Yes || !o.AtomicOnly || !o.rebalance.UseEmpty || o.addNode.MasterID != "x" {
		t.Errorf("%+v %v", o, err)
	}
	if _, _, _, err := parse(strings.Fields("rebalance a:1 --use-atomic-slot-migration --key-by-key")); err == nil {
		t.Error("options that exclude each other are accepted")
	}
}

func TestWrongCommandLines(t *testing.T) {
	for line, want := range map[string]string{
		"":                                  "Cluster Manager Commands:",
		"nothing":                           "Unknown --cluster subcommand",
		"del-node a:1":                      "Wrong number of arguments",
		"check":                             "usage: kvorum cluster check NODE",
		"status a:1":                        "The commands are create, check,",
		"reshard a:1 --slots=x":             `--slots: "x" is not a number`,
		"reshard a:1 --yes=no":              "bad number of args for: '--yes=no'",
		"check a":                           "you need to pass either a valid address",
		"check a:99999":                     "you need to pass either a valid address",
		"check a:1 --nothing":               "Unrecognized option or bad number of args for: '--nothing'",
		"check a:1 --slots":                 "Unrecognized option or bad number of args for: '--slots'",
		"reshard a:1 --slots x":             "is not a number of this kind",
		"reshard a:1 --slots -5":            "is not a number of this kind",
		"rebalance a:1 --threshold x":       `--threshold: "x" is not a number`,
		"rebalance a:1 --by colour":         "is none of slots, keys, bytes, requests",
		"import a:1":                        "Option '--cluster-from' is required",
		"import a:1 --from b --from-file c": "exclude each other",
		"set-timeout a:1 5":                 "is a bad idea",
	} {
		var out, errOut bytes.Buffer
		if status := Main(strings.Fields(line), strings.NewReader(""), &out, &errOut); status != 1 || !strings.Contains(errOut.String(), want) || out.Len() > 0 {
			t.Errorf("%q: status %d, %s%s", line, status, out.String(), errOut.String())
		}
	}
}

func TestTheSourceOfAnImportHasItsOwnURI(t *testing.T) {
	_, words, o, err := parse(strings.Fields("import redis://:new@a:1 --from rediss://joe:old@b"))
	if err != nil || words[0] != "a:1" || o.Dialer.Password != "new" || o.Dialer.TLS != nil {
		t.Fatalf("%q %+v %v", words, o, err)
	}
	if from := o.source.Dialer; o.from != "b:6379" || from.User+":"+from.Password != "joe:old" || from.TLS == nil {
		t.Errorf("%s %+v", o.from, from)
	}
}
