package backup

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvorum/internal/child"
	"kvorum/internal/wait"
)

// A target that compresses is checked against the size that the data have in the temporary server.
func TestCompressedDataStayCompressed(t *testing.T) {
	t.Parallel()
	limit := []string{"--value-compression", "yes", "--maxmemory", "24mb"}
	source := server(t, true, limit...)
	var writes []string
	for i := range 2000 {
		writes = append(writes, "SETRANGE page"+strconv.Itoa(i)+" 30000 x")
	}
	in(t, source.Server, writes...)
	saved := files(t, t.TempDir())
	saved.must("save", "--from", address(source))

	saved.fails("add --ignore-memory", "restore", "--to", address(server(t, true, limit[2:]...)))
	target := server(t, true, "--value-compression", "yes", "--maxmemory", "32mb")
	if out := saved.must("restore", "--to", address(target)); strings.Contains(out, "Warning") || target.Ask("DBSIZE") != "2000" {
		t.Error(out)
	}
}

func TestSignalOfTheTemporaryServerIsNamed(t *testing.T) {
	t.Parallel()
	endless := files(t, t.TempDir(), "endless.aof")
	if err := os.WriteFile(endless.location, []byte("*3\r\n$4\r\nEVAL\r\n$17\r\nwhile true do end\r\n$1\r\n0\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var log child.Log
	p, err := child.Start(endless.command("restore", "--rdb", endless.location+".rdb"), &log)
	if err != nil {
		t.Fatal(err)
	}
	defer p.End(time.Minute, true)
	wait.For(t, "the temporary server", func() bool {
		lists, _ := filepath.Glob("/proc/" + strconv.Itoa(p.Pid()) + "/task/*/children")
		for _, list := range lists {
			text, _ := os.ReadFile(list)
			pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
			if words, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cmdline"); strings.Contains(string(words), "\x00server\x00") {
				return syscall.Kill(pid, syscall.SIGKILL) == nil
			}
		}
		return false
	})
	<-p.Done()
	if !strings.Contains(log.Text(), "signal 9") {
		t.Error(log.Text())
	}
}
