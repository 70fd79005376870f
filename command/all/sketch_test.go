package all_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/base/checksum"
	"kvorum/command/all"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/rdb"
	"kvorum/data/snapshot"
	"kvorum/engine/enginetest"
	"kvorum/internal/seed"
	"kvorum/server/servertest"
)

func sketchRand(t *testing.T) *rand.Rand {
	return rand.New(rand.NewPCG(seed.Of(t), 0))
}

// doLines runs commands that must succeed.
func doLines(t *testing.T, s *enginetest.Server, lines string) {
	t.Helper()
	for line := range strings.Lines(lines) {
		succeed(t, s, strings.Fields(line)...)
	}
}

// limitSketches sets sketch-max-bytes.
func limitSketches(s *enginetest.Server, size uint64) {
	settings := *s.Engine.Settings()
	settings.SketchBytesMax = size
	s.Engine.Apply(settings)
}

// sketchWrite returns a random command that changes one of the keys bf, cf, cms and topk.
func sketchWrite(r *rand.Rand) []string {
	item := func() string { return "i" + strconv.Itoa(r.IntN(500)) }
	return [][]string{
		{"BF.MADD", "bf", item(), item(), item()},
		{"CF.INSERT", "cf", "ITEMS", item(), item()},
		{"CF.INSERTNX", "cf", "ITEMS", item(), item()},
		{"CF.DEL", "cf", item()},
		{"CF.COMPACT", "cf"},
		{"CMS.INCRBY", "cms", item(), "3"},
		{"CMS.MERGE", "cms", "1", "cms"},
		{"TOPK.ADD", "topk", item(), item()},
		{"TOPK.INCRBY", "topk", item(), "20"},
	}[r.IntN(9)]
}

var sketchKeys = []string{"bf", "cf", "cms", "topk"}

// TestSketchEffectsGiveTheSameData: the replica starts from payloads, has no size limit, and must repeat the decays of the top-k.
func TestSketchEffectsGiveTheSameData(t *testing.T) {
	r := sketchRand(t)
	master, replica := enginetest.New(t, all.Families()...), enginetest.New(t, all.Families()...)
	limitSketches(master, 400)
	doLines(t, master, "BF.RESERVE bf 0.01 10\nCF.RESERVE cf 8 EXPANSION 2\nCMS.INITBYPROB cms 0.2 0.1\nTOPK.RESERVE topk 5 8 3 0.9")
	for range 200 {
		master.Do(sketchWrite(r)...)
	}
	for _, key := range sketchKeys {
		succeed(t, replica, "RESTORE", key, "0", string(read(t, master.Do("DUMP", key)).Str))
	}
	master.Effects()
	doLines(t, master, "BF.INSERT bf2 CAPACITY 3 ERROR 0.3 NONSCALING ITEMS a b c d e\nCF.INSERT cf2 CAPACITY 4 ITEMS a b c d e f g")
	refused := false
	for range 3000 {
		refused = strings.Contains(master.Do(sketchWrite(r)...), "problem inserting") || refused
	}
	if !refused {
		t.Error("the Bloom filter did not reach the limit")
	}
	for _, effect := range master.Effects() {
		succeed(t, replica, effectWords(t, effect)[1:]...)
	}
	for _, key := range append([]string{"bf2", "cf2"}, sketchKeys...) {
		if digestOf(recordOf(master, key)) != digestOf(recordOf(replica, key)) {
			t.Errorf("%s differs", key)
		}
	}
}

// TestSketchSnapshotIsOfOneMoment changes, grows, shrinks, renames and deletes large values between the steps of a snapshot. Some
// snapshots are cancelled, and must leave no block behind.
func TestSketchSnapshotIsOfOneMoment(t *testing.T) {
	r := sketchRand(t)
	for round := range 40 {
		s := enginetest.New(t, all.Families()...)
		doLines(t, s, "BF.RESERVE bf 1e-200 600\nCF.RESERVE cf 70000 BUCKETSIZE 1\nCMS.INITBYDIM cms 9000 4\nTOPK.RESERVE topk 5 9000 2 0.9")
		for i := range 600 {
			succeed(t, s, "BF.ADD", "bf", strconv.Itoa(i))
		}
		doLines(t, s, strings.Repeat("CF.ADD cf same\n", 5)+strings.Repeat("CF.DEL cf same\n", round%2))
		want := map[string]rdb.Digest{}
		for _, key := range sketchKeys {
			want[key] = digestOf(recordOf(s, key))
		}
		cancelAt, steps := -1, 0
		if round%4 == 3 {
			cancelAt = r.IntN(10)
		}
		file := snapshotDuring(t, s, func(shot *snapshot.Snapshot) {
			if steps == cancelAt {
				shot.Cancel(errGivenUp)
			}
			steps++
			s.Do(sketchWrite(r)...)
			s.Do([]string{"CF.DEL", "CF.DEL", "CF.ADD"}[r.IntN(3)], "cf", "same")
			switch key := sketchKeys[r.IntN(len(sketchKeys))]; r.IntN(20) {
			case 0:
				s.Do("DEL", key)
			case 1, 2:
				s.Do("RENAME", key, "other")
				s.Do("RENAME", "other", key)
			}
		})
		memCheck(t, s)
		if file == nil {
			continue
		}
		for key, have := range digestsIn(t, file) {
			if have == want[key] {
				delete(want, key)
			}
		}
		if len(want) > 0 {
			t.Fatalf("round %d: missing or changed: %x", round, want)
		}
	}
}

var errGivenUp = errors.New("given up")

// snapshotDuring returns the file of a snapshot, nil after errGivenUp. It calls between before each of its steps.
func snapshotDuring(t *testing.T, s *enginetest.Server, between func(*snapshot.Snapshot)) []byte {
	var shot *snapshot.Snapshot
	var err error
	s.Engine.Exclusive(func() { shot, err = snapshot.Begin(s.Engine.KS, nil, &rdb.Form{Version: rdb.VersionMax}) })
	if err != nil {
		t.Fatal(err)
	}
	var finisher rdb.Finisher
	file, done := rdb.AppendHead(nil, rdb.VersionMax), make(chan error)
	go func() {
		done <- shot.Run(frameSink(func(frames []byte) { file = finisher.Finish(file, frames, rdb.Options{}) }))
	}()
	for !shot.Walked() {
		between(shot)
		s.Engine.Exclusive(func() { shot.Step(4 << 10) })
	}
	if err := <-done; errors.Is(err, errGivenUp) {
		return nil
	} else if err != nil {
		t.Fatal(err)
	}
	return rdb.AppendSum(rdb.AppendEnd(file), 0)
}

func digestsIn(t *testing.T, file []byte) map[string]rdb.Digest {
	arena, digests := mem.NewArena(), map[string]rdb.Digest{}
	defer arena.Close()
	for scanner := rdb.NewScanner(bytes.NewReader(file), false); ; {
		item, err := scanner.Next()
		if err != nil {
			t.Fatal(err)
		}
		if item.Kind == rdb.KindEnd {
			return digests
		}
		rec, err := new(rdb.Builder).Build(arena, item, 0)
		if err != nil {
			t.Fatal(err)
		}
		digests[string(item.Key)] = digestOf(rec)
		object.Free(rec)
	}
}

func TestSketchAboveTheLimitIsRefused(t *testing.T) {
	s := enginetest.New(t, all.Families()...)
	doLines(t, s, "BF.RESERVE bf 0.01 100000\nCF.RESERVE cf 100000\nCF.ADD cf a")
	header := func(command, key string) string { return string(read(t, s.Do(command, key, "0")).Elems[1].Str) }
	limitSketches(s, 10_000)
	for _, words := range [][]string{
		{"BF.RESERVE", "k", "0.01", "100000"}, {"BF.INSERT", "k", "CAPACITY", "100000", "ITEMS", "a"}, {"BF.LOADCHUNK", "k", "1", header("BF.SCANDUMP", "bf")},
		{"CF.RESERVE", "k", "100000"}, {"CF.INSERT", "k", "CAPACITY", "100000", "ITEMS", "a"}, {"CF.LOADCHUNK", "k", "1", header("CF.SCANDUMP", "cf")},
		{"CMS.INITBYDIM", "k", "1000", "3"}, {"CMS.INITBYPROB", "k", "1e-15", "0.1"},
		{"TOPK.RESERVE", "k", "4294967295"}, {"TOPK.RESERVE", "k", "1", "4294967295", "4294967295", "1"}, {"TDIGEST.CREATE", "k", "COMPRESSION", "1000"},
	} {
		if reply := s.Do(words...); reply[0] != '-' || recordOf(s, "k") != 0 {
			t.Fatalf("%q: %s", words, reply)
		}
	}
}

func TestSketchWritesPublishTheirName(t *testing.T) {
	s := enginetest.New(t, all.Families()...)
	settings := *s.Engine.Settings()
	settings.NotifyMask = math.MaxUint16
	s.Engine.Apply(settings)
	for _, line := range []string{"BF.ADD b a", "CF.ADD c a", "CF.DEL c a", "CMS.INITBYDIM m 1 1", "TOPK.RESERVE t 1", "TDIGEST.CREATE d", "TDIGEST.ADD d 1"} {
		words := strings.Fields(line)
		succeed(t, s, words...)
		events := s.Events()
		if !slices.ContainsFunc(events, func(e string) bool { return strings.Contains(e, strings.ToLower(words[0])) }) {
			t.Errorf("%s publishes %q", line, events)
		}
	}
	s.Do("BF.ADD", "b", "a")
	if len(s.Events()) > 0 {
		t.Error("an item that is there already publishes an event")
	}
}

func TestTopKFindsTheFrequentItems(t *testing.T) {
	r, s := sketchRand(t), enginetest.New(t, all.Families()...)
	succeed(t, s, "TOPK.RESERVE", "k", "3", "30", "5", "0.9")
	for i := range 200 { // takes all buckets, so that the frequent items depend on the decay
		succeed(t, s, "TOPK.INCRBY", "k", fmt.Sprint("early", i), "15")
	}
	for range 3000 {
		succeed(t, s, "TOPK.ADD", "k", fmt.Sprint("rare", r.IntN(5000)), fmt.Sprint("frequent", r.IntN(3)))
	}
	if list := s.Do("TOPK.LIST", "k"); strings.Count(list, "frequent") != 3 {
		t.Errorf("%q", list)
	}
}

// TestDigestOfEqualValuesEnds would take hours with the plain quicksort.
func TestDigestOfEqualValuesEnds(t *testing.T) {
	s := enginetest.New(t, all.Families()...)
	succeed(t, s, "TDIGEST.CREATE", "k", "COMPRESSION", "200000")
	for range 100 {
		succeed(t, s, append([]string{"TDIGEST.ADD", "k"}, slices.Repeat([]string{"5"}, 10_000)...)...)
	}
	if median := string(read(t, s.Do("TDIGEST.QUANTILE", "k", "0.5")).Elems[0].Str); median != "5" {
		t.Errorf("median %s", median)
	}
}

// sketchProbes has commands for a value k of each type.
const sketchProbes = `BF.MADD k a b c d e f g h
BF.INFO k
BF.DEBUG k
BF.SCANDUMP k 0
CF.INSERT k ITEMS a b c d e f g h
CF.DEL k a
CF.COMPACT k
CF.SCANDUMP k 1
CMS.INCRBY k a 5
CMS.MERGE k 2 k k
TOPK.INCRBY k a 3 b 9 c 1
TOPK.LIST k WITHCOUNT
TOPK.COUNT k a
TDIGEST.QUANTILE k 0 0.3 0.9 1
TDIGEST.RANK k 2
TDIGEST.ADD k 1 2 3 4 5 6 7 8 9
TDIGEST.MERGE k 1 k
TDIGEST.TRIMMED_MEAN k 0.1 0.9`

// FuzzSketchPayload: a payload or a first chunk is refused, or gives a value that commands can use and that can be restored again.
func FuzzSketchPayload(f *testing.F) {
	const footer = 10
	s := enginetest.New(f, all.Families()...)
	limitSketches(s, 1<<20)
	bulk := func(reply string) string { return reply[strings.Index(reply, "\n")+1 : len(reply)-2] }
	probe := func() {
		for line := range strings.Lines(sketchProbes) {
			s.Do(strings.Fields(line)...)
		}
	}
	for _, create := range []string{"BF.RESERVE k 0.1 3", "CF.RESERVE k 4", "CMS.INITBYDIM k 3 2", "TOPK.RESERVE k 2 2 2 0.9", "TDIGEST.CREATE k COMPRESSION 9"} {
		s.Do(strings.Fields(create)...)
		probe()
		payload := bulk(s.Do("DUMP", "k"))
		f.Add([]byte(payload[:len(payload)-footer]))
		if header := s.Do(create[:2]+".SCANDUMP", "k", "0"); header[0] == '*' {
			f.Add([]byte(bulk(header[strings.Index(header, "$"):])))
		}
		s.Do("DEL", "k")
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		body := binary.LittleEndian.AppendUint16(slices.Clone(b), rdb.VersionMax)
		payload := string(rdb.AppendSum(body, checksum.CRC64(0, body)))
		for _, words := range [][]string{{"RESTORE", "k", "0", payload}, {"BF.LOADCHUNK", "k", "1", string(b)}, {"CF.LOADCHUNK", "k", "1", string(b)}} {
			if s.Do(words...)[0] == '-' {
				continue
			}
			probe()
			if reply := s.Do("RESTORE", "k", "0", bulk(s.Do("DUMP", "k")), "REPLACE"); reply[0] == '-' {
				t.Errorf("after %s the value cannot be restored: %s", words[0], reply)
			}
			s.Do("DEL", "k")
		}
		memCheck(t, s)
	})
}

// TestSketchesAreWrittenAsByRedis restores the payloads that Redis wrote for a script, and compares ours with them.
func TestSketchesAreWrittenAsByRedis(t *testing.T) {
	const footer = 10
	script, err := os.ReadFile("../sketchcmd/testdata/payloads.txt")
	if err != nil {
		t.Fatal(err)
	}
	s := enginetest.New(t, all.Families()...)
	settings := *s.Engine.Settings()
	settings.DumpForm.Compress = false
	s.Engine.Apply(settings)
	for _, key := range []string{"bf", "cf", "cms", "topk", "td"} {
		_, rest, _ := strings.Cut(string(script), "RESTORE "+key+" 0 ")
		quoted, _, _ := strings.Cut(rest, "\n")
		payload, err := strconv.Unquote(quoted)
		if err != nil {
			t.Fatal(err)
		}
		succeed(t, s, "RESTORE", key, "0", payload)
		have, want := read(t, s.Do("DUMP", key)).Str, []byte(payload)
		if key == "topk" { // Redis writes addresses into the heap of three entries, of which we keep the first
			heap := bytes.Index(want, []byte("\x05\x40\x48")) + 3
			clear(want[heap+object.NameEntry+object.NameAt:][:8])
			clear(want[heap+2*object.NameEntry+object.NameAt:][:8])
		}
		if !bytes.Equal(have[:len(have)-footer], want[:len(want)-footer]) {
			t.Errorf("%s:\nhave %x\nwant %x", key, have, want)
		}
	}
}

// TestSketchesInAServer covers what needs a configuration and users.
func TestSketchesInAServer(t *testing.T) {
	s := servertest.Start(t)
	do := func(words ...string) string {
		args := make([][]byte, len(words))
		for i, w := range words {
			args[i] = []byte(w)
		}
		return string(s.Exec("test", 2, args))
	}
	expect := func(part, line string, more ...string) {
		t.Helper()
		if reply := do(append(strings.Fields(line), more...)...); !strings.Contains(reply, part) {
			t.Errorf("%s: %q lacks %q", line, reply, part)
		}
	}
	expect("bf\r\n$3\r\nver\r\n:80800", "MODULE LIST")
	expect("topk.add", "COMMAND LIST FILTERBY MODULE bf")
	expect("tdigest", "ACL CAT")
	expect("+OK", "ACL SETUSER u on ~* +@bloom")
	expect("+OK", "ACL DRYRUN u BF.ADD k a")
	expect("+OK", "ACL SETUSER u -bf.add +bf.load")
	expect("no permissions", "ACL DRYRUN u BF.ADD k a")
	expect("no permissions", "ACL DRYRUN u CF.ADD k a")

	expect("+OK", "CONFIG SET bf-initial-size 7 bf-error-rate 0.5 bf-expansion-factor 0")
	expect("-ERR", "CONFIG SET bf-error-rate 1")
	expect("0.25", "CONFIG GET bf-error-rate")
	expect(":1", "BF.ADD bf a")
	expect("capacity:7 size:1 ratio:0.25", "BF.DEBUG bf")
	expect("+OK", "CONFIG SET cf-initial-size 48 cf-bucket-size 3 cf-max-iterations 5 cf-expansion-factor 4")
	expect(":1", "CF.ADD cf a")
	expect("bktsize:3 buckets:16 items:1 deletes:0 filters:1 max_iterations:5 expansion:4", "CF.DEBUG cf")
	expect("+OK", "CONFIG SET cf-max-expansions 1")
	expect("Maximum expansions", "CF.ADD cf a")

	expect("+OK", "CONFIG SET maxmemory 1gb")
	expect("Insufficient memory", "CMS.INITBYDIM big 300000000 1")
	expect("+OK", "CONFIG SET sketch-max-bytes 1kb")
	expect("Insufficient memory", "CMS.INITBYDIM big 300 1")

	expect("+OK", "CONFIG SET announce-version 8.0.0")
	expect("module:name=bf,", "INFO modules")
	expect("+OK", "CONFIG SET compatible-with 7.2")
	expect("*0", "MODULE LIST")
	expect("came with Redis 8.0", "BF.ADD bf b")
	expect("came with Redis 8.0", "RESTORE copy 0", string(read(t, do("DUMP", "bf")).Str))
}
