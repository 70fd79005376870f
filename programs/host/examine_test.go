package host

import (
	"slices"
	"testing"
)

func TestChangedSettingsShowNoSecrets(t *testing.T) {
	have := changedSettings(
		"maxmemory 1gb\nhz 20\nrepl-backlog-size 1mb\nmasterauth old\nuser app on >old\nsentinel auth-pass shop old\n  redis_auth: old\n",
		"maxmemory 2gb\nrepl-backlog-size 1048576\nmasterauth new\nuser app on >new\nsentinel auth-pass shop new\n  redis_auth: new\n")
	want := []string{
		"maxmemory changes from 1gb to 2gb", "masterauth changes", "user app changes", "sentinel auth-pass changes", "redis_auth changes",
		"hz changes from 20 to the default",
	}
	if !slices.Equal(have, want) {
		t.Errorf("have %q", have)
	}
}
