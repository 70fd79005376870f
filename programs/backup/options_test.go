package backup

import (
	"strings"
	"testing"
	"time"
)

func TestWrongCommandLines(t *testing.T) {
	for line, want := range map[string]string{
		"run dir":                                          "needs --from",
		"walk dir":                                         "unknown command",
		"list":                                             "a command and a repository",
		"list dir --from a:1":                              "--from is no option of list",
		"run dir --from a:1 --match x":                     "--match is no option of run",
		"run dir --from me:secret@a:1":                     "HOST:PORT",
		"run dir --from a:1 --keep 14":                     "from 1m to 3650d",
		"run dir --from a:1 --keep 0d":                     "from 1m to 3650d",
		"run dir --from a:1 --keep 6M":                     "from 1m to 3650d",
		"save dir":                                         "save needs --from",
		"save dir --from a:1 --keep 1d":                    "--keep is no option of save",
		"restore dir --rdb f --slots 9-16384":              "from 0 to 16383",
		"restore dir --rdb f --databases -1":               "from 0 to 4095",
		"restore dir --rdb f --ignore-memory":              "no effect with --rdb",
		"restore dir":                                      "either --to or --rdb",
		"restore dir --to a:1 --rdb f":                     "either --to or --rdb",
		"restore dir --rdb f --tls":                        "no effect with --rdb",
		"restore dir --to a:1 --replace":                   "--replace needs",
		"restore dir --to a:1 --match ":                    "empty",
		"restore dir --to a:1 --at 2027-01-05T09:30:00":    "with its zone",
		"list s3://me:secret@bucket":                       "AWS_ACCESS_KEY_ID",
		"list https://me:secret@example.invalid/bucket/at": "a directory or s3://",
	} {
		var out strings.Builder
		if status := Main(strings.Split(line, " "), &out, &out); status != 1 || !strings.Contains(out.String(), want) || strings.Contains(out.String(), "secret") {
			t.Errorf("%s: status %d, %q, want %q", line, status, out.String(), want)
		}
	}
}

func TestFormsOfKeep(t *testing.T) {
	for text, hours := range map[string]time.Duration{"14d": 336, "2w": 336, "1.5d": 36, "36h": 36, "1h60m": 2} {
		if o, err := parseArguments([]string{"run", "dir", "--keep", text}); err != nil || o.run.Keep != hours*time.Hour {
			t.Errorf("--keep %s: %+v, %v", text, o, err)
		}
	}
}
