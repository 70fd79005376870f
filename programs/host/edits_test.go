package host

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func editFile(t *testing.T, path, old, new string) {
	t.Helper()
	content, err := os.ReadFile(path)
	must(t, err)
	if !strings.Contains(string(content), old) {
		t.Fatalf("%s has no %q", path, old)
	}
	must(t, os.WriteFile(path, []byte(strings.Replace(string(content), old, new, 1)), 0o600))
}

func TestEditsPassTheChecksOfTheOptions(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "shop")
	runInit(t, dir, "cluster --hosts a,b,c --no-tls --maxmemory 2gb --data-dir /srv/data --backup /srv/backup", "")
	for _, c := range []struct{ name, old, new, want string }{
		{projectFile, `"2gb"`, `"4096"`, `"maxmemory": must be a size`},
		{projectFile, "/srv/data", "/tmp/data", `"dataDir": must be outside`},
		{projectFile, "/srv/backup", "/home/backup", `"repository": the service cannot`},
		{projectFile, `"host": "c"`, `"host": "cc"`, "no data host cc"},
		{projectFile, `"repository"`, `"repo"`, `"repo" should probably be "repository"`},
		{backupFile, "#AWS_ACCESS_KEY_ID=", "AWS_ACCESS_KEY_ID id", "line 2: expected NAME=VALUE"},
		{backupFile, "#AWS_ACCESS_KEY_ID=", "OPTIONS=--keep 30d # agreed", "line 2: OPTIONS"},
	} {
		editFile(t, filepath.Join(dir, c.name), c.old, c.new)
		runInit(t, dir, "cluster", c.want)
		editFile(t, filepath.Join(dir, c.name), c.new, c.old)
	}
}

func TestWhatAnEarlierVersionHasAcceptedGetsAWarning(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "shop")
	runInit(t, dir, "cluster --hosts a,b,c --no-tls --maxmemory 2gb --backup /srv/backup", "")
	must(t, os.Remove(filepath.Join(dir, toleratedFile)))
	editFile(t, filepath.Join(dir, projectFile), `"2gb"`, `"4096"`)
	runInit(t, dir, "cluster", "must be a size") // that version has not seen the edit

	editFile(t, filepath.Join(dir, historyFile), `"2gb"`, `"4096"`)
	editFile(t, filepath.Join(dir, backupFile), "# Further", "Further")
	editFile(t, filepath.Join(dir, "c", backupFile), "REPOSITORY=", "SSL_CERT_FILE=/etc/ca.crt\nREPOSITORY=")
	for range 2 {
		var out strings.Builder
		must(t, InitVirtual([]string{"cluster", dir}, "/", &out))
		if strings.Count(out.String(), "An earlier version has accepted") != 2 {
			t.Fatal(out.String())
		}
	}
	editFile(t, filepath.Join(dir, backupFile), "#AWS_REGION=", "AWS_REGION")
	runInit(t, dir, "cluster", "line 5")
}

func TestOnlyAnEditOfTheBackupsVariablesNeedsAnotherInit(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "shop")
	expect := func(want bool) {
		t.Helper()
		if list, err := ReadInventory(dir); err != nil || list.Unrendered != want {
			t.Fatalf("%+v, %v", list, err)
		}
	}
	runInit(t, dir, "cluster --hosts a,b,c --no-tls --backup s3://bucket/shop", "")
	editFile(t, filepath.Join(dir, backupFile), "#AWS_SECRET_ACCESS_KEY=", `export AWS_SECRET_ACCESS_KEY='a\b'`)
	expect(true)
	runInit(t, dir, "cluster", "")
	expect(false)
	if have := backupVariables(directory{path: filepath.Join(dir, "c")}); have["AWS_SECRET_ACCESS_KEY"] != `a\b` {
		t.Errorf("the host has %q", have)
	}
}

func TestAnyDataHostCanRunTheBackup(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "shop")
	runInit(t, dir, "cluster --hosts a,b,c --no-tls --backup-host a", "needs --backup")
	runInit(t, dir, "cluster --hosts a,b,c --standby-hosts x,y,z --no-tls --backup /srv/backup --backup-host y", "")
	runInit(t, dir, "cluster --backup-host d", "no data host d")
	runInit(t, dir, "cluster", "")
	if list, err := ReadInventory(dir); err != nil || list.BackupHost != "y" {
		t.Errorf("%+v, %v", list, err)
	}
}

func TestABackupThatDoesNotStopIsRestartedByTheNextInstallation(t *testing.T) {
	s := &session{machine: machine{root: root(t.TempDir())}, out: io.Discard}
	s.Backup.Repository = "s3://bucket/shop"
	must(t, os.MkdirAll(s.etc(""), 0o700))
	must(t, os.WriteFile(s.etc(backupFile), []byte("REPOSITORY=s3://bucket/shop\n"), 0o600))
	stops := 0
	s.exec = func(words ...string) (string, error) {
		if words[1] != "stop" {
			return "", nil
		}
		stops++
		if stops == 1 {
			return "", os.ErrDeadlineExceeded
		}
		return "", nil
	}
	if first, second := s.startBackup(), s.startBackup(); first == nil || second != nil || stops != 2 {
		t.Errorf("%v, then %v, with %d stops", first, second, stops)
	}
}

func TestExportInTheFileOfAHostGetsAWarning(t *testing.T) {
	s := &session{machine: machine{root: root(t.TempDir())}}
	s.Backup.Repository = "/srv/backup"
	must(t, os.MkdirAll(s.etc(""), 0o700))
	must(t, os.WriteFile(s.etc(backupFile), []byte("REPOSITORY=/srv/backup\nexport AWS_SECRET_ACCESS_KEY=hush\n"), 0o600))
	if text := strings.Join(s.installedBackupFlaws(), "\n"); !strings.Contains(text, "line 2: the service does not get AWS_SECRET_ACCESS_KEY") || strings.Contains(text, "hush") {
		t.Error(text)
	}
}

func TestMistypedVariablesOfTheBackupGetAWarning(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "shop")
	runInit(t, dir, "cluster --hosts a,b,c --no-tls --backup s3://bucket/shop", "")
	editFile(t, filepath.Join(dir, backupFile), "#AWS_REGION=", "OPTION=--keep 30d\nAWS_ENDPOINT=http://s3\nno_proxy=a\nAWS_PROFILE=p # ours\nAWS_REGION=")
	var out strings.Builder
	must(t, InitVirtual([]string{"cluster", dir}, "/", &out))
	have := out.String()
	if strings.Count(have, "should probably be") != 2 || !strings.Contains(have, "OPTION should probably be OPTIONS") ||
		!strings.Contains(have, "AWS_ENDPOINT should probably be AWS_ENDPOINT_URL") || !strings.Contains(have, "belongs to the value of AWS_PROFILE") {
		t.Error(have)
	}
}
