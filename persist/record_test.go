package persist

import (
	"reflect"
	"strings"
	"syscall"
	"testing"

	"kvorum/base/vfs"
	"kvorum/base/vfs/errfs"
	"kvorum/config"
	"kvorum/persist/datadir"
)

func saverOn(t *testing.T, fsys vfs.FS) *saver {
	v := newSaver(t)
	v.dumps.FS = fsys
	t.Cleanup(v.EndRecord)
	return v
}

func TestRememberDoesNotWaitAndTheLastOneCounts(t *testing.T) {
	disk, fsys := newDisk(t)
	v, hung := saverOn(t, fsys), make(chan struct{})
	v.Recalled()
	fsys.Fail(func(errfs.Op) error { <-hung; return nil })

	last := datadir.Replication{Replicas: []string{"b:2"}, Stopped: true}
	v.Remember(datadir.Replication{Replicas: []string{"a:1"}})
	v.Remember(last)
	close(hung)
	v.EndRecord()
	if have := saverOn(t, disk.Crash(nil)).Recalled(); !reflect.DeepEqual(have, last) {
		t.Errorf("recalled: %+v", have)
	}
}

func TestUnwritableRecordIsLoggedOnce(t *testing.T) {
	_, fsys := newDisk(t)
	v := saverOn(t, fsys)
	fsys.Fail(func(errfs.Op) error { return syscall.EROFS })
	for _, replica := range []string{"a:1", "b:2"} {
		<-v.Remember(datadir.Replication{Replicas: []string{replica}})
	}
	v.EndRecord()
	if strings.Count(v.log.String(), "Can't write") != 1 {
		t.Error(v.log.String())
	}
}

func TestRecordGoesWhenNothingIsLeftToRemember(t *testing.T) {
	disk, fsys := newDisk(t)
	v := saverOn(t, fsys)
	<-v.Remember(datadir.Replication{Replicas: []string{"a:1"}})
	<-v.Remember(datadir.Replication{})
	if names, _ := disk.List(saverDir); len(names) > 0 {
		t.Error(names)
	}
}

func TestProgramsChangeTheRecordOfAStoppedServer(t *testing.T) {
	cfg := config.New(config.Options{Dir: t.TempDir()})
	inspect := func() *datadir.State { return datadir.Inspect(vfs.OS{}, cfg) }
	record := datadir.Record{Replication: datadir.Replication{Role: &datadir.Role{Master: "a:1"}}}
	f, err := record.Write(vfs.OS{}, datadir.LayoutOf(cfg).Record)
	if err != nil {
		t.Fatal(err)
	}
	unlock(f)

	before := inspect()
	if err := before.MarkRestored(); err != nil || inspect().Own || inspect().Master(cfg) != "a:1" {
		t.Errorf("after a restore: %+v, %v", inspect(), err)
	}
	if err := before.UnmarkRestored(); err != nil || !inspect().Own {
		t.Errorf("after its rollback: %+v, %v", inspect(), err)
	}

	edited := config.New(config.Options{})
	edited.SetReplicaOf("b", 2)
	if master := inspect().Master(edited); master != "b:2" {
		t.Errorf("with another replicaof the master is %s", master)
	}
	if err := datadir.ForgetRole(cfg); err != nil || !inspect().Own || inspect().Master(cfg) != "" {
		t.Errorf("without the role: %+v, %v", inspect(), err)
	}
}
