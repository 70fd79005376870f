package link

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"kvorum/base/usage"
	"kvorum/certs"
)

func fileWith(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "connection.conf")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestAWrittenFileIsReadBack(t *testing.T) {
	want := Connection{Addresses: []string{"a:1", "[::1]:2", "/run/k.sock"}, User: "admin", Password: "#it's \"a\"\n\xff", MasterName: "shop",
		SentinelUser: "watch", SentinelPassword: "x", TLS: true, Certs: certs.Tool{CAFile: "tls/ca.crt", KeyFile: "/etc/my key"}}
	text := want.Text()
	for _, text := range []string{text, "\uFEFF# a comment\r\n\r\n" + strings.ReplaceAll(text, "\n", " \r\n"), text + "USER\t'admin' # again"} {
		path := fileWith(t, text)
		want.Certs.CAFile = filepath.Join(filepath.Dir(path), "tls/ca.crt")
		if have, err := ReadFile(path); err != nil || !reflect.DeepEqual(have, want) {
			t.Errorf("%q: %+v, %v", text, have, err)
		}
	}
}

func TestWrongFilesAreRefusedWithoutTheirPasswords(t *testing.T) {
	for text, want := range map[string]string{
		"\npassword=secret":                      "line 2: expected a name",
		"password my secret":                     "one value",
		"password my #secret":                    "one value",
		"password \"secret":                      "one value",
		"":                                       "is empty",
		"user a\npassword secret\u00a0":          "line 2: The line has a no-break space",
		"# shop\rpassword secret\r":              "line 1: The line has a carriage return",
		"tls true":                               "yes or no",
		"cacert ca.crt":                          "tls yes",
		"proxy a":                                "must be HOST:PORT",
		"address a":                              `"a" is not HOST:PORT`,
		"address me:secret@a:1":                  "not HOST:PORT",
		"address http://:secret@a":               "scheme",
		"address redis://:secret@a/2":            "selects a database",
		"address redis://a?password=secret":      "Parameters",
		"address redis://me:secret":              "port",
		"address redis://secret@a,redis://:x@b/": "different credentials",
	} {
		if _, err := ReadFile(fileWith(t, text)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestOptionsWinOverURIsOverTheFileOverVariables(t *testing.T) {
	t.Setenv(passwordVariable, "variable")
	t.Setenv(fileVariable, fileWith(t, "address a:1\naddress b:2\nuser admin\npassword file\n"))
	rows := Rows[Options](func(o *Options) *Options { return o })
	for line, want := range map[string]string{
		"":                                      "admin:file@a:1,b:2",
		"-p 7":                                  "admin:file@127.0.0.1:7",
		"--user admin ::1:3":                    "admin:file@[::1]:3",
		"--user app":                            "app:variable@a:1,b:2",
		"--pass option":                         "admin:option@a:1,b:2",
		"--connection /dev/null":                ":variable@",
		"-h redis://me:uri@c":                   "me:uri@c:6379",
		"-a option redis://me:uri@c/0":          "me:option@c:6379",
		"redis://me:1,@%2F@c:3,d:4,redis://e:5": "me:1,@/@c:3,d:4,e:5",
	} {
		var o Options
		rest, err := usage.Take(&o, []usage.Group[Options]{{Rows: slices.Concat(rows.Server(), rows.Login())}}, strings.Fields(line))
		if err == nil && len(rest) > 0 {
			err = o.Add(rest[0])
		}
		if err == nil {
			err = o.Resolve()
		}
		if have := o.User + ":" + o.Password + "@" + strings.Join(o.Addresses, ","); err != nil || have != want {
			t.Errorf("%q: %s, %v, want %s", line, have, err, want)
		}
	}
}
