package restore

import (
	"reflect"
	"strings"
	"testing"
)

func TestSpellingsOfOptions(t *testing.T) {
	for usual, others := range map[string][]string{
		"f":                          {"f --timeout 20", "f --force=false", "-- f", "f --"},
		"f --timeout 90":             {"-timeout 90 f", "f -timeout=90", "f --timeout=0x5a", "f --timeout 90s", "f --timeout 1.5m"},
		"f --timeout 2147483647":     {"f --timeout 99999999999999"},
		"f --force --shared-dir":     {"-force f -shared-dir", "f --force=true -shared-dir=1"},
		"f --config c --service s":   {"-config c -service=s f"},
		"f --user u --password=-x=y": {"f -user u -a -x=y", "f --user=u --a -x=y", "f -user=u -a=-x=y", "f --user u -pass -x=y"},
		"./-f --force":               {"-- -f --force"},
		"./-":                        {"-"},
	} {
		for _, line := range others {
			want, errUsual := parse(strings.Fields(usual))
			if have, err := parse(strings.Fields(line)); err != nil || errUsual != nil || !reflect.DeepEqual(have, want) {
				t.Errorf("%s is %+v (%v), but %s is %+v (%v)", line, have, err, usual, want, errUsual)
			}
		}
	}
	for _, line := range []string{"", "f g", "f --force=", "f --timeout -1", "f --timeout", "f --pasword=secret"} {
		if _, err := parse(strings.Fields(line)); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", line, err)
		}
	}
}
