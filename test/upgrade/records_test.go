package upgrade

import (
	"path/filepath"
	"strings"
	"testing"

	"kvorum/test/deploy"
	"kvorum/test/peer"
)

// The sample records has data directories whose record kvorum-PORT.json decides the start. The key a was 1, and is 2 in the newest data.
//
//	aof-off             stopped after CONFIG SET appendonly no
//	aof-on              killed after CONFIG SET appendonly yes
//	demoted, promoted   killed after FAILOVER; their configurations have the former roles
//	behind, ahead       a killed master with an old RDB file, and its replica with an AOF

// startCopy starts a server on a copy of a released data directory.
func startCopy(t *testing.T, path string, ports *strings.Replacer, args string) *client {
	words := strings.Fields(ports.Replace(args) + " --bind 127.0.0.1 --repl-diskless-sync-delay 0")
	return dial(t, peer.StartKvorum(t, append(words, "--dir", copyMember(t, path, ports))...))
}

const configuredReplica = "--port 47002 --appendonly yes --replicaof 127.0.0.1 47001"

func TestReleasedRecordNamesTheNewerFile(t *testing.T) {
	t.Parallel()
	eachSample(t, "records", func(t *testing.T, path string) {
		for name, configured := range map[string]string{"aof-off": "yes", "aof-on": "no"} {
			_, ports := reservePorts(t, "47001")
			startCopy(t, filepath.Join(path, name), ports, "--port 47001 --appendonly "+configured).talk().Want("GET a", "2")
		}
	})
}

func TestReleasedRecordsKeepTheRolesOfAFailover(t *testing.T) {
	t.Parallel()
	eachSample(t, "records", func(t *testing.T, path string) {
		_, ports := reservePorts(t, "47001", "47002")
		demoted := startCopy(t, filepath.Join(path, "demoted"), ports, "--port 47001 --appendonly yes")
		promoted := startCopy(t, filepath.Join(path, "promoted"), ports, configuredReplica)
		deploy.AwaitSettled(t, demoted.Server, promoted.Server)
		demoted.talk().Want("GET a", "2")
		promoted.talk().Want("SET a 3", "OK")
	})
}

func TestMasterRecoversFromTheReplicaInItsReleasedRecord(t *testing.T) {
	t.Parallel()
	eachSample(t, "records", func(t *testing.T, path string) {
		_, ports := reservePorts(t, "47001", "47002")
		replica := startCopy(t, filepath.Join(path, "ahead"), ports, configuredReplica)
		master := startCopy(t, filepath.Join(path, "behind"), ports, "--port 47001")
		deploy.AwaitSettled(t, master.Server, replica.Server)
		master.talk().Want("INCR a", "3")
	})
}
