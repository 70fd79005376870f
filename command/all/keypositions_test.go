package all_test

import (
	"bytes"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/command"
	"kvorum/command/all"
	"kvorum/data/keyspace"
	"kvorum/data/object"
	"kvorum/data/rdb"
	"kvorum/engine/enginetest"
	"kvorum/internal/datadriven"
)

// comparedKeysMax is the number of keys up to which the data are compared after each request.
const comparedKeysMax = 64

// unscriptedWrites are changes by the commands that change nothing in the scripts for an engine.
const unscriptedWrites = `RPUSH l 1 2 3 4 5 6; BLPOP absent l 0; BRPOP l 0; BLMPOP 0 2 absent l LEFT; BLMOVE l m LEFT LEFT 0; BRPOPLPUSH l n 0;
	ZADD z 1 a 2 b 3 c; BZPOPMIN absent z 0; BZPOPMAX z 0; BZMPOP 0 1 z MIN; CF.ADD c x; CF.DEL c x`

// keyState is what a read can see of a key.
type keyState struct {
	digest rdb.Digest
	expiry int64
}

type keyInDB struct {
	db   int
	name string
}

// dataOf returns all keys of a server that executes nothing, or nil if they are too many.
func dataOf(ks *keyspace.Keyspace) map[keyInDB]keyState {
	if ks.Len() > comparedKeysMax {
		return nil
	}
	data := map[keyInDB]keyState{}
	var views keyspace.Views
	for i := range ks.DBCount() {
		db := ks.DB(i)
		for shard, left := 0, db.Len(); left > 0; shard++ {
			ks.Lock(shard)
			db.ScanShard(shard, func(e keyspace.Entry) {
				state := keyState{expiry: e.Expiry()}
				state.digest.MixValue(views.Plain(ks, e).Rec)
				views.Release(ks, 0)
				data[keyInDB{i, string(object.Key(e.Rec))}] = state
				left--
			})
			ks.Unlock(shard)
		}
	}
	return data
}

// changedKeys returns the keys that differ between two results of dataOf.
func changedKeys(before, after map[keyInDB]keyState) (names []string) {
	if before == nil || after == nil {
		return nil
	}
	for key, state := range after {
		if was, ok := before[key]; !ok || was != state {
			names = append(names, key.name)
		}
	}
	for key := range before {
		if _, ok := after[key]; !ok {
			names = append(names, key.name)
		}
	}
	return names
}

// With min-sync-replicas a read waits only for the recorded changes of its keys, and an aborted request may be repeated unless it has
// acted. So all scripts run again, and whatever a request changes in the data must be recorded.
func TestEveryWriteRecordsItsKeys(t *testing.T) {
	recorded := map[string]bool{}                                  // commands that have recorded a key
	dirs, _ := filepath.Glob(filepath.Join("..", "*", "testdata")) // the pattern is valid
	for _, dir := range dirs {
		family := filepath.Base(filepath.Dir(dir))
		if scripts, _ := filepath.Glob(filepath.Join(dir, "*.txt")); scripts == nil || family == "sentinelcmd" || slices.Contains(inServer, family) {
			continue
		}
		t.Run(family, func(t *testing.T) {
			datadriven.Dir(t, dir, func(t *testing.T) datadriven.Exec { return checkRecords(t, recorded) })
		})
	}
	exec := checkRecords(t, recorded)
	for request := range strings.SplitSeq(unscriptedWrites, ";") {
		exec("main", 2, bytes.Fields([]byte(request)))
	}
	recorded["migrate"] = true // it needs a second server: TestReadWaitsForTheMigrationOfItsKey in test/quorum

	for _, spec := range enginetest.New(t, all.Families()...).Engine.Table.Specs() {
		switch writes := spec.Flags&command.Write != 0; {
		case writes && spec.Mode == command.LocksItself:
			t.Errorf("%s unlocks its keys before their changes are recorded", spec.FullName())
		case writes && spec.Mode != command.Exclusive && spec.Handler != nil && !recorded[spec.FullName()]:
			t.Errorf("no script has %s record a key", spec.FullName())
		}
	}
}

// checkRecords returns an Exec that compares the data before and after each request with the positions of the keys.
func checkRecords(t *testing.T, recorded map[string]bool) datadriven.Exec {
	s := enginetest.NewMaster(t, all.Families()...)
	ks, positions := s.Engine.KS, &s.Engine.KeyPositions
	data := dataOf(ks)
	return func(conn string, proto int, args [][]byte) []byte {
		if args == nil {
			return nil
		}
		session, committed, before := s.Session(conn, proto), positions.Position(), data
		session.Ran = 0
		reply := s.Exec(conn, proto, args)
		data = dataOf(ks)
		spec := s.Engine.Table.Find(args)
		for _, name := range changedKeys(before, data) {
			if have := positions.Newest([]uint64{ks.Hash([]byte(name))}); have <= committed {
				t.Errorf("%.60q has changed %q after position %d, and a read of it waits for %d", args, name, committed, have)
			}
			if was := before[keyInDB{session.DB.Index(), name}]; was.expiry <= 0 && spec.Flags&command.Write != 0 && session.Ran&command.Acted == 0 {
				t.Errorf("%.60q has changed %q, and may be repeated", args, name)
			}
		}
		if spec != nil && positions.Position() > committed {
			recorded[spec.FullName()] = true
		}
		return reply
	}
}
