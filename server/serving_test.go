package server_test

import (
	"syscall"
	"testing"

	"kvorum/base/serving"
	"kvorum/base/vfs"
	"kvorum/base/vfs/errfs"
	"kvorum/server/servertest"
)

func TestStalledFsyncIsReportedOnlyIfItHoldsUpClients(t *testing.T) {
	t.Parallel()
	d := newSlowDisk()
	s := servertest.StartOn(t, d, "appendonly yes", "appendfsync everysec")
	defer d.goOn()
	writer, sentinel := s.Dial(), s.Dial()
	sentinel.Want("+OK", "CLIENT", "SETNAME", "sentinel-12345678-cmd")
	d.writes.Store(true)
	d.stop()
	writer.Want("+OK", "SET", "k", "v")
	await(t, func() bool { return sentinel.Info("aof_delayed_fsync") != "0" })
	if state := sentinel.Info("serving_state"); state != "ok" {
		t.Errorf("with everysec, the state is %s", state)
	}

	writer.Want("+OK", "CONFIG", "SET", "appendfsync", "always")
	writer.Send("SET", "k", "w")
	await(t, func() bool { return sentinel.Do("PING") == "-"+serving.StalledError })
	if state, ms := sentinel.Info("serving_state"), sentinel.Info("serving_state_ms"); state != "disk-stalled" || ms == "0" {
		t.Errorf("with always, the state is %s for %s ms", state, ms)
	}
	s.Dial().Want("+PONG", "PING")

	d.goOn()
	await(t, func() bool { return sentinel.Do("PING") == "+PONG" && sentinel.Info("serving_state") == "ok" })
}

func TestSlowFinalSaveDisconnectsClientsFirst(t *testing.T) {
	t.Parallel()
	disk := errfs.New(vfs.OS{})
	s := servertest.StartOn(t, disk, "rdb-key-save-delay 300000")
	idle, operator := s.Dial(), s.Dial()
	idle.Want("+OK", "SET", "k", "v")
	disk.Fail(func(op errfs.Op) error { // so that it is not the exit that closes the connection
		if op.Name == "rename" {
			return syscall.EIO
		}
		return nil
	})
	operator.Want("-ERR Errors trying to SHUTDOWN. Check logs.", "SHUTDOWN", "SAVE")
	idle.WantClosed()

	disk.Fail(func(errfs.Op) error { return nil })
	operator.Send("SHUTDOWN", "SAVE")
	s.AwaitEnd()
	servertest.Start(t, "dir "+s.Server.Files().Dir()).Dial().Want(":1", "EXISTS", "k")
}
