package upgrade

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/resp"
	"kvorum/test/peer"
	"kvorum/test/talk"
)

func TestMain(m *testing.M) { peer.Exit(m.Run()) }

// client is a connection with the steps that these tests share.
type client struct{ talk.Caller }

func dial(t testing.TB, s *peer.Server) *client {
	t.Helper()
	return &client{talk.Dial(t, s)}
}

// talk returns the same connection, for requests and replies as lines of text.
func (c *client) talk() talk.Client { return talk.Client{Conn: c.Conn, T: c.T} }

// info returns a field of INFO.
func (c *client) info(name string) string {
	c.T.Helper()
	for line := range strings.SplitSeq(string(c.Must("INFO", "everything").Str), "\r\n") {
		if v, ok := strings.CutPrefix(line, name+":"); ok {
			return v
		}
	}
	c.T.Fatalf("INFO has no %s", name)
	return ""
}

// farFuture is an expiry time in the year 3020, in Unix ms.
const farFuture = 33177117420123

// fill writes keys of every type and encoding, with special cases of each. With timed there is
// also a hash whose fields have a TTL, which needs version 12 of the RDB format.
func (c *client) fill(timed bool) {
	c.strings()
	c.collections()
	c.stream()
	c.modules()
	if timed {
		c.Must("HSET", "hash:timed", "a", "1", "b", "2", "c", "3")
		c.Must("HPEXPIREAT", "hash:timed", strconv.Itoa(farFuture), "FIELDS", "2", "a", "b")
		c.many("HSET", "hash:timed:large", 600, func(i int) []string { return []string{fmt.Sprint("f", i), fmt.Sprint(i)} })
		c.Must("HPEXPIREAT", "hash:timed:large", strconv.Itoa(farFuture+1), "FIELDS", "1", "f7")
	}
	for _, db := range []string{"3", "15"} {
		c.Must("SELECT", db)
		c.Must("SET", "here", db)
	}
	c.Must("SELECT", "0")
}

func (c *client) strings() {
	for i, v := range []string{"", "0", "-1", "127", "-129", "32768", "-2147483649", "9223372036854775807", "9223372036854775808",
		"007", "1.5", "a", strings.Repeat("a", 44), strings.Repeat("ab", 5000), "\x00\xff binary\r\n"} {
		c.Must("SET", fmt.Sprint("string:", i), v)
	}
	c.Must("SET", "string:due", "x", "PXAT", strconv.Itoa(farFuture))
	c.Must("SETBIT", "bits", "1000", "1")
	c.Must("PFADD", "hll:sparse", "a", "b", "c")
	c.many("PFADD", "hll:dense", 3000, func(i int) []string { return []string{fmt.Sprint(i)} })
	c.Must("GEOADD", "geo", "13.361389", "38.115556", "Palermo", "15.087269", "37.502669", "Catania")
}

// collections writes small collections, which are packed, and larger ones, which are not.
func (c *client) collections() {
	for _, n := range []int{3, 600} {
		size := strconv.Itoa(n)
		c.many("HSET", "hash:"+size, n, func(i int) []string { return []string{fmt.Sprint("f", i), fmt.Sprint(i * i)} })
		c.many("SADD", "set:"+size, n, func(i int) []string { return []string{fmt.Sprint("m", i)} })
		c.many("SADD", "integers:"+size, n, func(i int) []string { return []string{fmt.Sprint(i * 1000003)} })
		c.many("ZADD", "zset:"+size, n, func(i int) []string { return []string{fmt.Sprint(float64(i) / 8), fmt.Sprint("m", i)} })
		c.many("RPUSH", "list:"+size, n, func(i int) []string { return []string{fmt.Sprint("element ", i)} })
	}
	c.Must("SADD", "integers:wide", "9223372036854775807", "-9223372036854775808")
	c.Must("ZADD", "zset:ends", "inf", "a", "-inf", "b", "-0", "c", "1e300", "d")
	c.Must("HSET", "hash:long", "f", strings.Repeat("v", 5000))
	c.Must("RPUSH", "list:long", strings.Repeat("v", 9000), "", "1")
	c.Must("PEXPIREAT", "list:long", strconv.Itoa(farFuture))
}

// many runs one command for a key with the words of n elements.
func (c *client) many(name, key string, n int, words func(i int) []string) {
	line := []string{name, key}
	for i := range n {
		line = append(line, words(i)...)
	}
	c.Must(line...)
}

func (c *client) stream() {
	for i := range 300 {
		c.Must("XADD", "stream", fmt.Sprintf("%d-1", i+1), "field", strconv.Itoa(i))
	}
	for i := 3; i < 300; i += 4 {
		c.Must("XDEL", "stream", fmt.Sprintf("%d-1", i))
	}
	c.Must("XGROUP", "CREATE", "stream", "first", "0")
	c.Must("XGROUP", "CREATE", "stream", "last", "$")
	c.Must("XREADGROUP", "GROUP", "first", "alice", "COUNT", "50", "STREAMS", "stream", ">")
	c.Must("XREADGROUP", "GROUP", "first", "bob", "COUNT", "30", "STREAMS", "stream", ">")
	c.Must("XACK", "stream", "first", "1-1", "2-1")
	c.Must("XADD", "stream:empty", "7-7", "a", "b")
	c.Must("XDEL", "stream:empty", "7-7")
	c.Must("XGROUP", "CREATE", "stream:empty", "g", "$")
}

// modules writes JSON documents, small and large, and the probabilistic types. The filters grow beyond their first capacity.
func (c *client) modules() {
	c.Must("JSON.SET", "json:small", "$", `{"n":1,"f":0.1,"big":18446744073709551615,"s":"é\n","a":[true,null,{}]}`)
	c.Must("JSON.SET", "json:large", "$", "["+strings.Repeat(`{"n":1,"a":[true,"text"]},`, 200)+"null]")
	c.Must("PEXPIREAT", "json:large", strconv.Itoa(farFuture))
	c.Must("BF.RESERVE", "bloom", "0.01", "50")
	c.Must("CF.RESERVE", "cuckoo", "64")
	c.Must("CMS.INITBYDIM", "countmin", "50", "3")
	c.Must("TOPK.RESERVE", "topk", "5")
	c.Must("TDIGEST.CREATE", "tdigest")
	c.changeModules(0)
}

// changeModules changes each value of modules. The items are numbers that begin at from.
func (c *client) changeModules(from int) {
	item := func(i int) []string { return []string{strconv.Itoa(from + i)} }
	counted := func(i int) []string { return append(item(i), strconv.Itoa(i+1)) }
	c.Must("JSON.MERGE", "json:small", "$", fmt.Sprintf(`{"f":null,"m%d":[1.0]}`, from))
	c.Must("JSON.NUMINCRBY", "json:large", "$[::50].n", "2")
	c.many("BF.MADD", "bloom", 200, item)
	for i := range 100 {
		c.Must("CF.ADD", "cuckoo", item(i)[0])
	}
	c.many("CMS.INCRBY", "countmin", 40, counted)
	c.many("TOPK.INCRBY", "topk", 40, counted)
	c.many("TDIGEST.ADD", "tdigest", 40, item)
}

// questions has a read for each type of modules. A digest alone would not notice a change of a hash function.
var questions = map[string][]string{
	"ReJSON-RL": {"JSON.GET", "$..n"},
	"MBbloom--": {"BF.MEXISTS", "0", "17", "99", "1000", "1039", "absent"},
	"MBbloomCF": {"CF.MEXISTS", "0", "17", "99", "1000", "1039", "absent"},
	"CMSk-TYPE": {"CMS.QUERY", "0", "17", "39", "1000", "1039", "absent"},
	"TopK-TYPE": {"TOPK.COUNT", "0", "17", "39", "1000", "1039", "absent"},
	"TDIS-TYPE": {"TDIGEST.QUANTILE", "0", "0.3", "1"},
}

// describe returns all data as lines: the database, the key, its type, its expiry time and a
// digest of its value; for some types also what the digest does not include.
func (c *client) describe() (lines []string) {
	c.T.Helper()
	for db := range 16 {
		c.Must("SELECT", strconv.Itoa(db))
		for _, key := range c.Must("KEYS", "*").Elems {
			k := string(key.Str)
			kind := string(c.Must("TYPE", k).Str)
			line := fmt.Sprintf("%d %q %s %d %s", db, k, kind, c.Must("PEXPIRETIME", k).Int, c.Must("DEBUG", "DIGEST-VALUE", k).Elems[0].Str)
			switch {
			case kind == "stream":
				const groupFields = 8 // name, consumers, pending, last-delivered-id: some files do not have the others
				for _, g := range c.Must("XINFO", "GROUPS", k).Elems {
					line += " " + storedText(resp.Value{Elems: g.Elems[:groupFields]}) + " " + storedText(c.Must("XPENDING", k, string(g.Elems[1].Str)))
				}
			case questions[kind] != nil:
				line += " " + storedText(c.Must(slices.Insert(slices.Clone(questions[kind]), 1, k)...))
			case strings.HasPrefix(k, "hash:timed"):
				line += " " + storedText(c.Must("HPEXPIRETIME", k, "FIELDS", "3", "a", "c", "f7"))
			}
			lines = append(lines, line)
		}
	}
	c.Must("SELECT", "0")
	slices.Sort(lines)
	return lines
}

// storedText returns a reply as the files in testdata have it. Unlike in talk.Flat, a null is 0.
func storedText(v resp.Value) string {
	if len(v.Elems) > 0 {
		parts := make([]string, len(v.Elems))
		for i, e := range v.Elems {
			parts[i] = storedText(e)
		}
		return "[" + strings.Join(parts, " ") + "]"
	}
	if len(v.Str) > 0 {
		return string(v.Str)
	}
	return strconv.FormatInt(v.Int, 10)
}
