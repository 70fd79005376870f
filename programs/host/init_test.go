package host

import (
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/certs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// runInit expects success if refusal is "", else a failure with that text.
func runInit(t *testing.T, dir, args, refusal string) {
	t.Helper()
	var out strings.Builder
	status := initWith(nil, append(strings.Fields(args), dir), "", &out, &out)
	if (status == 0) != (refusal == "") || !strings.Contains(out.String(), refusal) {
		t.Fatalf("init %s: status %d, want %q in:\n%s", args, status, refusal, &out)
	}
}

// contents returns all files of a directory, which must be private, except the records of the last command line.
func contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, e fs.DirEntry, err error) error {
		must(t, err)
		info, err := e.Info()
		must(t, err)
		if info.Mode()&0o077 != 0 {
			t.Errorf("%s has the mode %v", path, info.Mode())
		}
		if !e.IsDir() && e.Name() != invocationFile {
			files[path], err = directory{path: dir}.read(path)
		}
		return err
	}))
	return files
}

func TestBadOptionsWriteNothing(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "shop")
	for args, refusal := range map[string]string{
		"ring --hosts a,b,c":                             "cluster or sentinel",
		"cluster --hosts a,b":                            "at least 3",
		"cluster --hosts a,b,A":                          "twice",
		"cluster --hosts a:6379,b,c":                     "--port",
		"cluster --hosts ops@a,b,c":                      "~/.ssh/config",
		"cluster --hosts a,b,../c":                       "neither",
		"cluster --hosts a,b,10.0.0.300":                 "neither",
		"cluster --hosts a,b,c --shards 4":               "half of the masters",
		"cluster --hosts a,b,c,d,e,f,g,h,i,j --shards 3": "without a node",
		"cluster --hosts a,b,c --zones x,y":              "one zone for each",
		"cluster --hosts a,b,c --maxmemory 4":            "4gb",
		"cluster --hosts a,b,c --port 60000":             "between",
		"cluster --hosts a,b,c --renew":                  "earlier",
		"cluster --hosts d,b,c --remove a":               "there is none at " + dir,
		"cluster --hosts a,b,c --sync --async":           "exclude each other",
		"cluster --hosts a,b,c --app-user admin":         "app or default",
		"cluster --hosts a,b,c --databases 5000":         "between 1 and 4096",
		"sentinel --hosts a,b,c --databases 4":           "for a cluster",
		"cluster --hosts a b c":                          "commas",
		"cluster --host a,b,c":                           "--help",
		"cluster --hosts a,b,c --certs nowhere":          "nowhere",
		"cluster --data-dir data":                        "absolute",
		"cluster --data-dir /srv/%i":                     "absolute",
		"cluster --data-dir /srv/../home/x":              "outside of /home",
		"cluster --decline aof":                          "aof-only",
		"cluster --cert-names lb:6379":                   "HOST=NAME",
		"cluster --hosts a,b,c --cert-names d=x":         "not one of the hosts",
		"sentinel --hosts a,b,c --shards 3":              "for a cluster",
	} {
		runInit(t, dir, args, refusal)
		if exists(dir) {
			t.Fatalf("%s has written files", args)
		}
	}
}

func TestInitAgainKeepsSecretsAndEdits(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "shop")
	runInit(t, dir, "sentinel --hosts a,b,c --maxmemory 1gb", "")
	const conf = "a/shop-6379.conf"
	must(t, os.WriteFile(filepath.Join(dir, conf), []byte(contents(t, dir)[conf]+"hz 20\n"), 0))
	before := contents(t, dir)
	runInit(t, dir, "sentinel --hosts c,b,a", "")
	for _, args := range []string{"cluster", "sentinel --no-tls", "sentinel --port 7000", "sentinel --app-user default", "sentinel --data-dir /srv", "sentinel --hosts a,b,d"} {
		runInit(t, dir, args, "cannot")
	}
	if !maps.Equal(before, contents(t, dir)) {
		t.Fatal("files have changed")
	}

	runInit(t, dir, "sentinel --hosts a,b,c,d --renew --maxmemory 2gb", "")
	after := contents(t, dir)
	if after[conf] != strings.Replace(before[conf], "1gb", "2gb", 1) {
		t.Error(after[conf])
	}
	if after["a/"+keyFile] == before["a/"+keyFile] || after["d/"+caFile] != before[authorityCert] {
		t.Error("want new keys under the same CA")
	}
	var p project
	must(t, directory{path: dir}.readJSON(projectFile, &p))
	for path, content := range after {
		secrets := []string{after[authorityKey], p.Passwords.App}
		if filepath.Dir(path) == appProxyDir {
			secrets = []string{"PRIVATE KEY", p.Passwords.Admin, p.Passwords.Replication, p.Passwords.Sentinel, p.Passwords.Proxy}
		}
		if strings.Contains(path, "/") && slices.ContainsFunc(secrets, func(secret string) bool { return strings.Contains(content, secret) }) {
			t.Errorf("%s has a secret that its host does not need", path)
		}
	}
}

func TestEachZoneGetsAThirdOfTheNodes(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "shop")
	runInit(t, dir, "cluster --hosts a,b,c,d --zones x,x,y,z --sync --no-tls", "")
	m, err := readManifest(directory{path: dir + "/a"})
	must(t, err)
	if want := []member{{Name: "a", Zone: "x", Nodes: 3}, {Name: "b", Zone: "x", Nodes: 2}, {Name: "c", Zone: "y", Nodes: 5}, {Name: "d", Zone: "z", Nodes: 5}}; m.Shards != 5 || !slices.Equal(m.Hosts, want) {
		t.Fatal(m)
	}
}

func TestOwnCertificatesAndAChangeOfCA(t *testing.T) {
	t.Parallel()
	dir, own := filepath.Join(t.TempDir(), "shop"), directory{path: t.TempDir()}
	supply := func(bundle, ca, caKey []byte, suffix string) string {
		for _, host := range []string{"a", "b", "c"} {
			cert, key, err := certs.Issue(ca, caKey, time.Now().Add(time.Hour), host+suffix)
			must(t, err)
			_, err = own.write(file{authorityCert, string(bundle)}, file{host + ".crt", string(cert)}, file{host + ".key", string(key)})
			must(t, err)
		}
		return "cluster --hosts a,b,c --certs " + own.path
	}
	old, oldKey, err := certs.NewAuthority("old")
	must(t, err)
	next, nextKey, err := certs.NewAuthority("next")
	must(t, err)
	runInit(t, dir, supply(old, old, oldKey, ".example"), "not a")
	runInit(t, dir, supply(old, old, oldKey, ""), "")
	runInit(t, dir, "cluster --maxmemory 1gb", "")
	runInit(t, dir, "cluster --renew", "--certs")
	runInit(t, dir, supply(next, next, nextKey, ""), "both CAs")
	runInit(t, dir, supply(slices.Concat(old, next), old, oldKey, ""), "")
	runInit(t, dir, supply(slices.Concat(old, next), next, nextKey, ""), "")
	runInit(t, dir, supply(next, next, nextKey, ""), "")
}

func TestMerge(t *testing.T) {
	for _, c := range []struct{ former, next, live, want, kept string }{
		{"maxmemory 1024mb\n", "maxmemory 2gb\n", "# x\nmaxmemory 1gb\nhz 20", "# x\nmaxmemory 2gb\nhz 20\n", ""},
		{"maxmemory 1gb\n", "maxmemory 2gb\n", "maxmemory 3gb\n", "maxmemory 3gb\n", "maxmemory"},
		{"replicaof a 1\n", "replicaof a 1\nhz 20\n", "", "hz 20\n", ""},
		{"masterauth x\nhz 20\n", "masterauth y\n", "masterauth \"x\"\nhz 20\n", "masterauth y\n", ""},
		{"user a on\n", "user a off\n", "user b on\r\nuser a on\r\n", "user b on\r\nuser a off\n", ""},
		{"user a &x ~* +get\n", "user a off\n", "user a sanitize-payload ~* resetchannels &x -@all +get\n", "user a off\n", ""},
		{"user a +get (&* +psubscribe)\n", "user a off\n", "user a -@all +get (&* -@all +psubscribe)\n", "user a off\n", ""},
		{"OPTIONS=-a\n", "OPTIONS=-b\n", "OPTIONS=-a\nKEY=1\n", "OPTIONS=-b\nKEY=1\n", ""},
	} {
		if have, kept := merge(c.former, c.next, c.live); have != c.want || strings.Join(kept, " ") != c.kept {
			t.Errorf("%q: have %q, kept %q", c, have, kept)
		}
	}
}

// The failover of kvorum host restart makes the old master rewrite its file, with the values that it has started with.
func TestUpdatesSurviveARewriteBeforeTheRestart(t *testing.T) {
	etc := directory{path: t.TempDir()}
	for _, size := range []string{"1gb", "2gb", "3gb"} {
		_, err := etc.stage([]file{{"a.conf", "maxmemory " + size + "\n"}}, io.Discard)
		must(t, err)
		_, err = etc.write(file{"a.conf", "maxmemory 1gb\nreplicaof b 1\n"})
		must(t, err)
	}
	must(t, etc.commit())
	if live, _ := etc.read("a.conf"); live != "maxmemory 3gb\nreplicaof b 1\n" {
		t.Fatal(live)
	}
}

func TestBothSitesHaveTheSameShards(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "shop")
	for _, step := range [][2]string{
		{"sentinel --hosts a,b,c --standby-hosts x,y,z", "for a cluster"},
		{"cluster --hosts a,b,c --standby-hosts x,y", "--standby-hosts needs at least 3"},
		{"cluster --hosts a,b,c --standby-hosts x,y,a", "in both"},
		{"cluster --hosts a,b,c --sites east,west", "--standby-hosts needs"},
		{"cluster --hosts a,b,c --standby-hosts x,y,z --sites east", "two different names"},
		{"cluster --hosts a,b,c --standby-hosts x,y,z --standby-zones p", "one zone for each"},
		{"cluster --hosts a,b,c --standby-hosts x,y,z --standby-zones p,q,r", ""},
		{"cluster --hosts x,y,z --standby-hosts a,b,c", "whichever site is active"},
		{"cluster --sites east,west", "rename"},
		{"cluster --hosts a,b,c,d", "as many hosts"},
		{"cluster --hosts a,b,c,d --standby-hosts x,y,z,w --standby-zones p,q,r,p", ""},
		{"cluster --renew", ""},
	} {
		runInit(t, dir, step[0], step[1])
	}
	files := contents(t, dir)
	for name, want := range map[string]string{
		"d/shop-6380.conf": "cluster-site site1", "w/shop-6380.conf": "cluster-site site2", "w/host.crt": "CERTIFICATE", "app.connection": "z:6379",
	} {
		if !strings.Contains(files[name], want) {
			t.Errorf("%s lacks %q", name, want)
		}
	}
}
