package server_test

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/server/servertest"
)

// notes returns a document of so many notes.
func notes(count int) string {
	return "[" + strings.Repeat(`,{"text":"","tags":[]}`, count)[1:] + "]"
}

func jsonString(size int) string { return `"` + strings.Repeat("x", size) + `"` }

func TestValueLargerThanMaxmemoryIsRefused(t *testing.T) {
	t.Parallel()
	c := servertest.Start(t, "maxmemory 20mb", "maxmemory-policy allkeys-lru").Dial()
	c.Want("+OK", "JSON.SET", "k", "$", notes(1000))
	c.Want("+OK", "SET", "other", "1")
	digest := c.Do("DEBUG", "DIGEST")
	long, half := jsonString(22_000), jsonString(11_000)
	for _, words := range [][]string{
		{"JSON.SET", "k", "$[*].text", long}, {"JSON.STRAPPEND", "k", "$..text", long},
		{"JSON.ARRAPPEND", "k", "$[*].tags", half, half}, {"JSON.ARRINSERT", "k", "$[*].tags", "0", long},
		{"JSON.MERGE", "k", "$[*]", `{"new":{"a":` + long + "}}"},
		{"JSON.MSET", "new", "$", "1", "k", "$[*].text", half, "k", "$[*].tags", half, "k", "$[0].text", "0"},
	} {
		if reply := c.Do(words...); !strings.HasPrefix(reply, "-OOM the JSON document") {
			t.Fatalf("%.20q: %.80s", words, reply)
		}
	}
	c.Want("-ERR Insufficient memory to create filter", "BF.RESERVE", "f", "0.01", "100000000")
	c.Want(digest, "DEBUG", "DIGEST")
}

func TestJSONWritesThatOnlyLookTooLargeAreAccepted(t *testing.T) {
	t.Parallel()
	c := servertest.Start(t, "maxmemory 20mb").Dial()
	c.Want("+OK", "JSON.SET", "k", "$", notes(1000))
	half := jsonString(11_000)
	for _, words := range [][]string{
		{"JSON.MSET", "k", "$[*].text", half, "k", "$[*].text", half}, {"JSON.SET", "k", "$[*].text", half},
		{"JSON.MERGE", "k", "$[*]", `{"text":null,"body":` + half + "}"},
	} {
		awaitInfo(t, c, "lazyfree_pending_objects", "0")
		c.Want("+OK", words...)
	}
}

func TestReplicaAppliesADocumentLargerThanItsMaxmemory(t *testing.T) {
	t.Parallel()
	m := newScripted(t)
	c := servertest.Start(t, "replicaof 127.0.0.1 "+m.port(), "maxmemory 1mb").Dial()
	m.resync(payloadWith(byKvorum))
	awaitInfo(t, c, "master_link_status", "up")
	m.conn.Write(streamOf("JSON.SET k $ "+notes(1000), "JSON.SET k $[*].text "+jsonString(2000)))
	await(t, func() bool { return c.Do("EXISTS", "end") == ":1" })
	c.Want(":2000", "JSON.STRLEN", "k", "[999].text")
}

func TestCompressedDocumentsAreSavedAndCopied(t *testing.T) {
	t.Parallel()
	c := servertest.Start(t, "dir "+t.TempDir(), "debug-value-compression yes", "appendonly yes", "aof-use-rdb-preamble no").Dial()
	want := map[string]string{}
	for _, count := range []int{1, 40, 50, 700} {
		key := fmt.Sprint(count)
		c.Want("+OK", "JSON.SET", key, "$", notes(count+20))
		c.Want(":20", "JSON.DEL", key, "$[:20]")
		c.Want(":1", "COPY", key, "copy")
		c.Want(":1", "EXPIRE", "copy", "10000")
		c.Want("+OK", "RENAME", "copy", "copied"+key)
		c.Want("+OK", "RESTORE", "restored"+key, "0", c.Str("DUMP", key))
		want[key], want["copied"+key], want["restored"+key] = notes(count), notes(count), notes(count)
	}
	awaitInfo(t, c, "value_compression_keys", fmt.Sprint(len(want)))
	c.Do("BGREWRITEAOF")
	await(t, func() bool { return c.Info("aof_rewrite_in_progress") == "0" && c.Info("aof_rewrite_scheduled") == "0" })
	for _, load := range []string{"RELOAD", "LOADAOF"} {
		c.Want("+OK", "DEBUG", load)
		for key, text := range want {
			if have := c.Str("JSON.GET", key); have != text {
				t.Errorf("%s after %s: %.100s", key, load, have)
			}
		}
	}
}
