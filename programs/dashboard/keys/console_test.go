package keys

import (
	"strings"
	"testing"
)

// The log names every key and every setting of a line of the console, and no value.
func TestLogOfALineHasNamesAndNoValues(t *testing.T) {
	for line, want := range map[string]string{
		"CONFIG SET maxmemory 1 requirepass secret": "config|set maxmemory requirepass",
		"CONFIG SET requirepass my very secret":     "config|set requirepass",
		"MSET a secret b secret":                    "mset a b",
	} {
		if have := (Line{Text: line}).ForLog(); have != want {
			t.Errorf("%s is logged as %q, want %q", line, have, want)
		}
	}
}

func TestChangesOfTheTopologyNeedAConfirmation(t *testing.T) {
	for line, want := range map[string]bool{"CLUSTER MIGRATION IMPORT 0 5": true, "cluster migration status all": false, "SENTINEL MONITOR m h 1 1": true} {
		if isGrave(strings.Fields(line)) != want {
			t.Errorf("%s: want %v", line, want)
		}
	}
}

func TestCompletion(t *testing.T) {
	for line, want := range map[string]string{
		"":            "",
		"hgeta":       "HGETALL",
		"confi":       "CONFIG",
		"config  re":  "RESETSTAT REWRITE",
		"set k v e":   "EX EXAT",
		"help hgeta":  "HGETALL",
		"help @sorte": "@sorted-set",
		"nothing ":    "",
	} {
		if have := strings.Join(Complete(line).Options, " "); have != want {
			t.Errorf("%q is completed with %q, want %q", line, have, want)
		}
	}
	if c := Complete("hget k"); c.Syntax != "HGET key field" || c.Summary == "" {
		t.Errorf("the help for HGET is %+v", c)
	}
}

func TestHelp(t *testing.T) {
	for topic, want := range map[string]string{"": "@hash", "hget": "HGET key field\n", "config": "CONFIG REWRITE\n", "@hash": "HLEN key\n", "nothing": "no help"} {
		answers, err := Store{}.Run(t.Context(), Line{Text: "help " + topic})
		if err != nil || !strings.Contains(answers[0].Text, want) {
			t.Errorf("HELP %s gives %v, %v", topic, answers, err)
		}
	}
}
