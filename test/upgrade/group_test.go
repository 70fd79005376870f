package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// groupFiles has the directories of three members with min-sync-replicas 1 and appendfsync always, as kill -9 has left them. b is the
// master, of the second epoch; a lacks the last write. The members had the ports from firstMemberPort on.
const (
	groupFiles      = "testdata/4044435a/group"
	firstMemberPort = 47001
)

// The members keep their IDs and all acknowledged writes. After a power loss their AOFs do not know their offsets.
func TestGroupStartsFromReleasedFiles(t *testing.T) {
	for name, powerLoss := range map[string]bool{"kill": false, "power loss": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var ports, moves []string
			for i := range 3 {
				ports = append(ports, strconv.Itoa(peer.ReservePort(t)))
				moves = append(moves, fmt.Sprint(`"port": `, firstMemberPort+i), `"port": `+ports[i])
			}
			var members []*peer.Server
			var files []string
			for i, name := range []string{"a", "b", "c"} {
				dir, text := copyMember(t, name, strings.NewReplacer(moves...), powerLoss)
				args := []string{"--port", ports[i], "--bind", "127.0.0.1", "--dir", dir, "--min-sync-replicas", "1", "--min-sync-timeout", "600000",
					"--min-sync-file", "syncgroup.json", "--appendonly", "yes", "--appendfsync", "always"}
				if i > 0 {
					args = append(args, "--replicaof", "127.0.0.1", ports[0])
				}
				members, files = append(members, peer.StartKvorum(t, args...)), append(files, text)
			}
			for i, s := range members {
				c := dial(t, s)
				wait.For(t, "the member counts", func() bool { return c.info("sync_promise") == "holds" })
				if id := c.info("sync_id"); !strings.Contains(files[i], "{\n  \"format\": 1,\n  \"id\": \""+id) {
					t.Errorf("member %d has the new ID %s", i, id)
				}
			}
			for i, s := range members {
				values := dial(t, s).Must("MGET", "first", "second", "third").Elems
				if have := fmt.Sprintf("%s %s %s", values[0].Str, values[1].Str, values[2].Str); have != "epoch-1 epoch-2 without-a" {
					t.Errorf("member %d has %q\n%s", i, have, s.Log())
				}
			}
		})
	}
}

// copyMember copies the directory of a member, and returns the copy and the text of its group file.
func copyMember(t *testing.T, name string, ports *strings.Replacer, powerLoss bool) (dir, text string) {
	dir = t.TempDir()
	file := filepath.Join(dir, "syncgroup.json")
	err := os.CopyFS(dir, os.DirFS(filepath.Join(groupFiles, name)))
	var old []byte
	if err == nil {
		old, err = os.ReadFile(file)
	}
	if err == nil {
		err = os.WriteFile(file, []byte(ports.Replace(string(old))), 0o644)
	}
	if err == nil && powerLoss {
		err = os.Remove(filepath.Join(dir, "appendonlydir", "appendonly.aof.history"))
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir, string(old)
}
