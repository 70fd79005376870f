package all_test

import (
	"bytes"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/client"
	"kvorum/command/all"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/rdb"
	"kvorum/data/snapshot"
	"kvorum/engine/enginetest"
)

// The compiler sees to it that a data type has all its rows and methods. These tests take a value of
// each type and encoding through them, so that one that does too little shows.

// typeSample makes a value under the key k. Its commands run count times, with a new number in the place of #.
type typeSample struct {
	of       object.Type
	enc      object.Encoding
	count    int
	commands string
}

// typeSamples has each encoding of each type, and of each type a value that a snapshot reads in parts, unless it has none.
var typeSamples = []typeSample{
	{object.String, object.EncInt, 1, "SET k #"},
	{object.String, object.EncEmbstr, 1, "SET k text#"},
	{object.String, object.EncRaw, 1, "SETRANGE k 100000 text#"},
	{object.List, object.EncListpack, 3, "RPUSH k element#"},
	{object.List, object.EncQuicklist, 3000, "RPUSH k element#"},
	{object.Set, object.EncIntset, 3, "SADD k #"},
	{object.Set, object.EncListpack, 3, "SADD k member#"},
	{object.Set, object.EncHashtable, 600, "SADD k member#"},
	{object.ZSet, object.EncListpack, 3, "ZADD k #.5 member#"},
	{object.ZSet, object.EncSkiplist, 600, "ZADD k #.5 member#"},
	{object.Hash, object.EncListpack, 3, "HSET k field# value#"},
	{object.Hash, object.EncHashtable, 600, "HSET k field# value#"},
	{object.Hash, object.EncListpackEx, 3, "HSET k field# value#\nHEXPIRE k 9000 FIELDS 1 field#"},
	{object.Hash, object.EncHashtableEx, 600, "HSET k field# value#\nHEXPIRE k 9000 FIELDS 1 field#"},
	{object.Stream, object.EncStream, 3, "XADD k #-1 field value#"},
	{object.Stream, object.EncStream, 600, "XADD k #-1 field value#\nXGROUP CREATE k group# 0"},
	{object.Bloom, object.EncSketch, 300, "BF.ADD k item#"},
	{object.Bloom, object.EncSketch, 9, "BF.INSERT k CAPACITY 5 EXPANSION 20000 ITEMS item#"},
	{object.Cuckoo, object.EncSketch, 30, "CF.INSERT k CAPACITY 8 ITEMS item#"},
	{object.Cuckoo, object.EncSketch, 3, "CF.INSERT k CAPACITY 100000 ITEMS item#"},
	{object.CountMin, object.EncSketch, 1, "CMS.INITBYDIM k 10 3\nCMS.INCRBY k item #"},
	{object.CountMin, object.EncSketch, 1, "CMS.INITBYDIM k 10000 3\nCMS.INCRBY k item #"},
	{object.TopK, object.EncSketch, 1, "TOPK.RESERVE k 1#\nTOPK.ADD k a b c item#"},
	{object.TopK, object.EncSketch, 1, "TOPK.RESERVE k 10# 5000 3 0.9\nTOPK.ADD k a b c item#"},
	{object.TDigest, object.EncSketch, 1, "TDIGEST.CREATE k\nTDIGEST.ADD k #"},
	{object.TDigest, object.EncSketch, 1, "TDIGEST.CREATE k\nTDIGEST.ADD k #" + strings.Repeat(" 7 8 9", 300)},
	{object.JSON, object.EncJSONText, 3, `JSON.MERGE k $ {"member#":[#.5,"text",null]}`},
	{object.JSON, object.EncJSONTree, 2000, `JSON.MERGE k $ {"a":{"member#":[#.5,"some-longer-text",null]}}`},
}

// server returns a server with the value. Its numbers begin with first.
func (v typeSample) server(t *testing.T, first int) *enginetest.Server {
	s := enginetest.New(t, all.Families()...)
	for i := range v.count {
		for line := range strings.Lines(strings.ReplaceAll(v.commands, "#", strconv.Itoa(first+i))) {
			succeed(t, s, strings.Fields(line)...)
		}
	}
	return s
}

// succeed runs a command that must not fail, and returns its reply.
func succeed(t *testing.T, s *enginetest.Server, words ...string) string {
	t.Helper()
	reply := s.Do(words...)
	if reply[0] == '-' {
		t.Fatalf("%.60q: %s", words, reply)
	}
	return reply
}

func recordOf(s *enginetest.Server, key string) mem.Handle {
	return s.Engine.KS.DB(0).Find(s.Engine.KS.Key([]byte(key))).Rec
}

func digestOf(rec mem.Handle) (d rdb.Digest) {
	d.MixValue(rec)
	return d
}

// eachTypeSample runs a check for each sample. At its end the server looks for blocks that are lost or have two owners.
func eachTypeSample(t *testing.T, check func(t *testing.T, v typeSample, s *enginetest.Server)) {
	for _, v := range typeSamples {
		t.Run(v.of.Name()+"/"+v.enc.Name(), func(t *testing.T) { check(t, v, v.server(t, 1)) })
	}
}

func TestEveryTypeHasSamples(t *testing.T) {
	var sampled, big [object.TypeCount]bool
	encoded := [object.EncodingCount]bool{object.EncRemains: true, object.EncCompressed: true} // compress_test.go has the latter
	eachTypeSample(t, func(t *testing.T, v typeSample, s *enginetest.Server) {
		rec := recordOf(s, "k")
		if d := object.Load(rec); d.Type() != v.of || d.Encoding() != v.enc {
			t.Fatalf("the commands make a %s of encoding %s", d.Type().Name(), d.Encoding().Name())
		}
		sampled[v.of], encoded[v.enc] = true, true
		big[v.of] = big[v.of] || object.Big(rec)
	})
	for of := range object.TypeCount {
		if !sampled[of] {
			t.Errorf("type %d (%s) has no row in typeSamples", of, of.Name())
		} else if !big[of] && of.Parts() != object.AtOnce {
			t.Errorf("no %s in typeSamples is so large that a snapshot reads it in parts", of.Name())
		}
	}
	for enc := range object.EncodingCount {
		if !encoded[enc] {
			t.Errorf("encoding %d (%s) has no row in typeSamples", enc, enc.Name())
		}
	}
}

func TestEveryTypeHasADigestOfItsContents(t *testing.T) {
	eachTypeSample(t, func(t *testing.T, v typeSample, s *enginetest.Server) {
		if digestOf(recordOf(s, "k")) == digestOf(recordOf(v.server(t, 2), "k")) {
			t.Error("two values have the same digest")
		}
	})
}

func TestEveryTypeIsCopiedAndFreed(t *testing.T) {
	eachTypeSample(t, func(t *testing.T, _ typeSample, s *enginetest.Server) {
		want := digestOf(recordOf(s, "k"))
		succeed(t, s, "COPY", "k", "copy")
		memCheck(t, s)
		succeed(t, s, "DEL", "k")
		if digestOf(recordOf(s, "copy")) != want {
			t.Error("the copy has another digest")
		}
	})
}

func TestEveryTypeIsDumpedAndRestored(t *testing.T) {
	eachTypeSample(t, func(t *testing.T, _ typeSample, s *enginetest.Server) {
		succeed(t, s, "RESTORE", "copy", "0", string(read(t, succeed(t, s, "DUMP", "k")).Str))
		if digestOf(recordOf(s, "copy")) != digestOf(recordOf(s, "k")) {
			t.Error("the restored value has another digest")
		}
	})
}

// frameSink is a snapshot.Sink for one database.
type frameSink func(frames []byte)

func (take frameSink) Keys(_ int, frames []byte, _ bool) error {
	take(frames)
	return nil
}

// takeSnapshot passes the frames of a snapshot to take.
func takeSnapshot(t *testing.T, s *enginetest.Server, version int, take frameSink) {
	var shot *snapshot.Snapshot
	var err error
	s.Engine.Exclusive(func() { shot, err = snapshot.Begin(s.Engine.KS, nil, &rdb.Form{Version: version}) })
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- shot.Run(take) }()
	for !shot.Walked() {
		s.Engine.Exclusive(func() { shot.Step(4 << 10) })
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

func TestEveryTypeIsSavedAndLoaded(t *testing.T) {
	eachTypeSample(t, func(t *testing.T, _ typeSample, s *enginetest.Server) {
		arena := mem.NewArena()
		defer arena.Close()
		for _, version := range []int{rdb.VersionMin, rdb.VersionDefault, rdb.VersionMax, rdb.VersionTimed, rdb.VersionValkey} {
			if object.Load(recordOf(s, "k")).Timed() && version < rdb.VersionTimed {
				continue // such a file gets VersionTimed
			}
			var finisher rdb.Finisher
			file := rdb.AppendHead(nil, version)
			takeSnapshot(t, s, version, func(frames []byte) { file = finisher.Finish(file, frames, rdb.Options{}) })
			scanner := rdb.NewScanner(bytes.NewReader(rdb.AppendSum(rdb.AppendEnd(file), 0)), false)
			item, err := scanner.Next()
			if err != nil {
				t.Fatalf("version %d: %v", version, err)
			}
			builder := rdb.Builder{Limits: rdb.DefaultLimits()}
			rec, err := builder.Build(arena, item, 0)
			if err != nil {
				t.Fatalf("version %d: %v", version, err)
			}
			if digestOf(rec) != digestOf(recordOf(s, "k")) {
				t.Errorf("version %d: the loaded value has another digest", version)
			}
			object.Free(rec)
			if item, err = scanner.Next(); err != nil || item.Kind != rdb.KindEnd {
				t.Errorf("version %d: the scanner does not find the end of the value: %v", version, err)
			}
		}
	})
}

func TestEveryTypeIsRewrittenAsCommands(t *testing.T) {
	eachTypeSample(t, func(t *testing.T, _ typeSample, s *enginetest.Server) {
		var commander rdb.Commander
		var commands []byte
		takeSnapshot(t, s, rdb.VersionMax, func(frames []byte) { commands = commander.Append(commands, frames) })
		other := enginetest.New(t, all.Families()...)
		other.Serve(other.Session("aof", 2), commands)
		if rec := recordOf(other, "k"); rec == 0 || digestOf(rec) != digestOf(recordOf(s, "k")) {
			t.Error("the commands do not make the same value")
		}
	})
}

func TestEveryTypeIsReadByTheTools(t *testing.T) {
	page, err := os.ReadFile("../../programs/dashboard/web/value.js")
	if err != nil {
		t.Fatal(err)
	}
	_, shown, _ := strings.Cut(string(page), "export const types = [")
	shown, _, _ = strings.Cut(shown, "const nameTitles")
	eachTypeSample(t, func(t *testing.T, v typeSample, s *enginetest.Server) {
		name := string(read(t, s.Do("TYPE", "k")).Str)
		if !strings.Contains(shown, "'"+name+"'") {
			t.Errorf("the dashboard has no view of a %s: see types in programs/dashboard/web/value.js", name)
		}
		row, ok := client.KeyTypeOf(name)
		if !ok || row.Unit == "" || row.Length == "" || row.Sample == nil || row.Whole == nil {
			t.Fatalf("the row of %s in client/keytypes.go is missing or incomplete: %+v", name, row)
		}
		if length := read(t, succeed(t, s, row.LengthFor("k")...)); length.Int <= 0 {
			t.Errorf("%s replies %s", row.Length, length.Text())
		}
		if row.Scan != "" {
			succeed(t, s, row.Scan, "k", "0")
		}
		succeed(t, s, row.Sample.For("k")...)
		other := v.server(t, 2)
		differs := func(c client.KeyCommand) bool { return succeed(t, s, c.For("k")...) != other.Do(c.For("k")...) }
		if !slices.ContainsFunc(row.Whole, differs) {
			t.Errorf("%q reply the same for two values", row.Whole)
		}
	})
}
