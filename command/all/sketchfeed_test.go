package all_test

import (
	"encoding/binary"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/base/checksum"
	"kvorum/command"
	"kvorum/command/all"
	"kvorum/data/object/sketch"
	"kvorum/data/rdb"
	"kvorum/engine/enginetest"
)

// effectWords returns the database and the arguments of a line of Server.Effects.
func effectWords(t *testing.T, line string) (words []string) {
	t.Helper()
	for ; line != ""; line = strings.TrimPrefix(line, " ") {
		quoted, err := strconv.QuotedPrefix(line)
		if line[0] != '"' || err != nil {
			word, rest, _ := strings.Cut(line, " ")
			words, line = append(words, word), rest
			continue
		}
		word, err := strconv.Unquote(quoted)
		if err != nil {
			t.Fatal(err)
		}
		words, line = append(words, word), line[len(quoted):]
	}
	return words
}

// replayEffects executes the effects of master on replica, where none may reply an error, and returns the names of the commands.
func replayEffects(t *testing.T, master, replica *enginetest.Server) (names []string) {
	t.Helper()
	for _, effect := range master.Effects() {
		words := effectWords(t, effect)
		succeed(t, replica, "SELECT", words[0])
		if reply := replica.Do(words[1:]...); reply[0] == '-' || strings.Contains(reply, "\n-") {
			t.Errorf("%.100s: %q", effect, reply)
		}
		names = append(names, words[1])
	}
	return names
}

// RedisBloom refuses COPY.
func TestSketchCopyIsFedAsRestore(t *testing.T) {
	for _, create := range []string{"BF.ADD k a", "CF.ADD k a", "CMS.INITBYDIM k 90000 2", "TOPK.RESERVE k 2", "TDIGEST.CREATE k\nTDIGEST.ADD k 1 2"} {
		master, replica := enginetest.New(t, all.Families()...), enginetest.New(t, all.Families()...)
		doLines(t, master, create+"\nSET plain old EX 1000")
		replayEffects(t, master, replica)
		doLines(t, master, "COPY k plain REPLACE\nPEXPIREAT k 9000000000000\nCOPY k timed DB 3\nCOPY k plain")
		if names := replayEffects(t, master, replica); slices.Contains(names, "COPY") {
			t.Errorf("after %s the feed has %q", create, names)
		}
		for db, key := range map[string]string{"0": "plain", "3": "timed"} {
			inspect := func(s *enginetest.Server) string {
				return s.Do("SELECT", db) + s.Do("PEXPIRETIME", key) + s.Do("DUMP", key)
			}
			if have, want := inspect(replica), inspect(master); have != want {
				t.Errorf("after %s the key %s is %.80q, want %.80q", create, key, have, want)
			}
		}
	}
}

// RedisBloom's RESERVE takes these keys for options. An error in a reply can stop a Redis replica.
func TestSketchFeedHasNothingThatRedisRefuses(t *testing.T) {
	master, replica := enginetest.New(t, all.Families()...), enginetest.New(t, all.Families()...)
	doLines(t, master, `BF.ADD nonscaling a
BF.RESERVE expansion 0.01 10
CF.ADD bucketsize a
CF.RESERVE maxiterations 100
BF.RESERVE full 0.0001 2 NONSCALING
BF.MADD full a b c d
TOPK.RESERVE top 2
TOPK.INCRBY top a 1 b wrong`)
	if names := replayEffects(t, master, replica); slices.Contains(names, "BF.RESERVE") || slices.Contains(names, "CF.RESERVE") {
		t.Errorf("the feed has %q", names)
	}
	for _, key := range []string{"nonscaling", "expansion", "bucketsize", "maxiterations", "full", "top"} {
		if digestOf(recordOf(master, key)) != digestOf(recordOf(replica, key)) {
			t.Errorf("%s differs", key)
		}
	}
}

// allSlots is the import of a slot migration.
type allSlots struct{}

func (allSlots) Has(int) bool { return true }
func (allSlots) Over() string { return "" }
func (allSlots) Ended()       {}

// doInternal executes a command of an AOF or a master, or with migration one of a slot migration.
func doInternal(s *enginetest.Server, migration bool, line string) string {
	session := s.Session("internal", 2)
	session.Flags |= command.Internal
	if migration {
		session.Import = allSlots{}
	}
	var args [][]byte
	for _, word := range strings.Fields(line) {
		args = append(args, []byte(word))
	}
	return string(s.Exec("internal", 2, args))
}

func TestSketchReserveOfARedisMasterIsReadAsThere(t *testing.T) {
	s := enginetest.New(t, all.Families()...)
	doInternal(s, false, "BF.RESERVE nonscaling 0.01 10")
	doInternal(s, false, "CF.RESERVE maxiterations 100")
	if reply := s.Do("BF.INFO", "nonscaling", "EXPANSION"); reply != "*1\r\n$-1\r\n" {
		t.Errorf("the Bloom filter grows by %q", reply)
	}
	if reply := s.Do("CF.DEBUG", "maxiterations"); !strings.Contains(reply, "max_iterations:100 ") {
		t.Errorf("the cuckoo filter is %q", reply)
	}
}

func TestSketchLimitLosesNoItemOfASlotMigration(t *testing.T) {
	s := enginetest.New(t, all.Families()...)
	doLines(t, s, "BF.RESERVE k 0.0001 1")
	limitSketches(s, 1)
	if reply := doInternal(s, true, "BF.MADD k a b"); reply != "*2\r\n:1\r\n:1\r\n" {
		t.Errorf("%q", reply)
	}
}

// A filter with more layers would not load again.
func TestBloomFilterDoesNotOutgrowItsFormat(t *testing.T) {
	s := enginetest.New(t, all.Families()...)
	doLines(t, s, "BF.RESERVE small 0.01 1\nBF.ADD small a")
	const headSize = 20
	one := read(t, s.Do("BF.SCANDUMP", "small", "0")).Elems[1].Str
	header := append(slices.Clone(one[:headSize]), slices.Repeat(one[headSize:], sketch.LayersMax)...)
	binary.LittleEndian.PutUint64(header, sketch.LayersMax)
	binary.LittleEndian.PutUint32(header[8:], sketch.LayersMax)
	succeed(t, s, "BF.LOADCHUNK", "k", "1", string(header))
	s.Do("BF.ADD", "k", "b")
	succeed(t, s, "RESTORE", "again", "0", string(read(t, s.Do("DUMP", "k")).Str))
}

// RedisBloom reloads a single observation as a centroid without weight, and merges two such centroids into NaN.
func TestDigestsThatRedisHasReloadedLoad(t *testing.T) {
	s := enginetest.New(t, all.Families()...)
	doLines(t, s, "TDIGEST.CREATE model\nTDIGEST.ADD model 11 22 33")
	model := read(t, s.Do("DUMP", "model")).Str
	const footer, part = 10, 9 // a double has its opcode and 8 bytes
	for _, c := range []struct {
		means, weights []float64
		observations   int64
	}{
		{[]float64{0, 11, 33}, []float64{0, 1, 1}, 2},
		{[]float64{math.NaN(), 11, 33}, []float64{0, 1, 1}, 2},
		{[]float64{math.NaN(), math.NaN(), 33}, []float64{1, 2, 1}, 4},
	} {
		body := slices.Clone(model[:len(model)-footer])
		for i, x := range slices.Concat(c.means, c.weights) {
			binary.LittleEndian.PutUint64(body[len(body)-(6-i)*part:], math.Float64bits(x))
		}
		body = binary.LittleEndian.AppendUint16(body, rdb.VersionMax)
		succeed(t, s, "RESTORE", "k", "0", string(rdb.AppendSum(body, checksum.CRC64(0, body))), "REPLACE")
		if n := sketch.DigestOf(recordOf(s, "k")).Observations(); n != c.observations {
			t.Errorf("%v has %d observations", c, n)
		}
		if reply := s.Do("TDIGEST.QUANTILE", "k", "0", "0.5", "1"); strings.Contains(reply, "nan") || !strings.Contains(reply, "\n11\r") {
			t.Errorf("%v estimates %q", c, reply)
		}
	}
}
