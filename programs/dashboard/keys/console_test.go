package keys

import (
	"strings"
	"testing"

	"kvorum/admin/text"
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

func TestDangerousCommandsNeedAConfirmation(t *testing.T) {
	for want, lines := range map[bool][]string{
		true: {
			"CLUSTER MIGRATION IMPORT 0 5", "SENTINEL MONITOR m h 1 1", "CLUSTER SITE STANDBY", "cluster site active", "CLUSTER SITE TAKEOVER", "SHARED DETACH",
			"CLUSTER AVOID 5", "CLUSTER NEWER-THAN-OURS", "FLUSHDB", "SWAPDB 0 1", "KEYS *", "SHUTDOWN", "DEBUG SLEEP 1", "FUNCTION FLUSH", "FUNCTION DELETE f",
			"SCRIPT FLUSH", "TRIMSLOTS RANGES 1 0 0", "CONFIG SET loglevel notice MaxMemory 1", "SENTINEL CONFIG SET a b", "SYNCGROUP LEAVE", "CLIENT KILL ID 1",
		},
		false: {
			"cluster migration status all", "CLUSTER SITE NODES", "CLUSTER NODES", "SENTINEL MASTERS", "INFO", "CONFIG", "CONFIG GET save", "CONFIG SET hz 10",
			"SLOWLOG GET", "GET flushall", "DEL a", "SET a b", "EVAL x 0", "FUNCTION LIST", "MISTYPED",
		},
	} {
		for _, line := range lines {
			if isGrave(strings.Fields(line)) != want {
				t.Errorf("%s: want %v", line, want)
			}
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
	for topic, want := range map[string]string{"": "@hash", "hget": "HGET key field\n", "config": "CONFIG REWRITE\n", "@hash": "HLEN key\n"} {
		answers, err := Store{}.Run(t.Context(), Line{Text: "help " + topic})
		if err != nil || !strings.Contains(answers[0].Text, want) {
			t.Errorf("HELP %s gives %v, %v", topic, answers, err)
		}
	}
	if _, err := (Store{}).Run(t.Context(), Line{Text: "help nothing"}); err == nil || text.Of(err).Key != "error.help" {
		t.Errorf("HELP of an unknown command gives %v", err)
	}
}
