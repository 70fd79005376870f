package server_test

import (
	"strconv"
	"strings"
	"sync"
	"testing"

	"kvorum/base/vfs"
	"kvorum/data/aof"
	"kvorum/server/servertest"
)

// gatedLockDisk holds writes to the lock file of the AOF until its gate is closed. No other write can make the server notice a stall.
type gatedLockDisk struct {
	vfs.OS
	gate chan struct{}
}

type gatedLockFile struct {
	vfs.File
	gate chan struct{}
}

func (d gatedLockDisk) Append(name string) (vfs.File, error) {
	f, err := d.OS.Append(name)
	if err == nil && strings.HasSuffix(name, aof.LockSuffix) {
		f = gatedLockFile{f, d.gate}
	}
	return f, err
}

func (f gatedLockFile) Write(b []byte) (int, error) {
	<-f.gate
	return f.File.Write(b)
}

func TestIdleReplicaTriesItsDisk(t *testing.T) {
	t.Parallel()
	disk := gatedLockDisk{gate: make(chan struct{})}
	resume := sync.OnceFunc(func() { close(disk.gate) })
	defer resume()
	port := strconv.Itoa(freePort(t))
	master := servertest.Start(t, "repl-diskless-sync-delay 0", "bind 127.0.0.1", "port "+port).Dial()
	replica := servertest.StartOn(t, disk, "appendonly yes").Dial()
	replica.Want("+OK", "REPLICAOF", "127.0.0.1", port)
	await(t, func() bool {
		return replica.Info("master_link_status") == "up" && replica.Info("aof_rewrite_in_progress") == "0"
	})

	master.Want("+OK", "SET", "k", "v")
	await(t, func() bool { return replica.Info("serving_state") == "disk-stalled" })
	resume()
	await(t, func() bool { return replica.Info("serving_state") == "ok" })
}
