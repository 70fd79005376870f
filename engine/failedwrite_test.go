package engine_test

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"kvorum/engine"
	"kvorum/resp"
)

// streamOf encodes requests that are separated by semicolons.
func streamOf(requests string) (stream []byte) {
	for request := range strings.SplitSeq(requests, ";") {
		stream = resp.AppendCommandStrings(stream, strings.Fields(request)...)
	}
	return stream
}

// failingWrites are requests that fail on a replica whose key text is a string, and whose key list is a list.
var failingWrites = []string{
	"TS.ADD doc $ 1",
	"XGROUP NEWER stream group",
	"SET lonely",
	"SET k v NEWOPTION",
	"INCR list",
	"CLUSTER FLUSHSLOT x",
	"SELECT x",
	"MULTI; SET k v; TS.ADD doc $ 1; EXEC",
	"MULTI; SELECT 1; RENAME missing k; EXEC",
	"MULTI; SET k v; INCR list; EXEC",
	"EVAL redis.call('incr','list') 0",
	"EVAL redis.call('set','k','v')redis.call('ts.add','doc') 0",
	"EVAL redis.pcall('ts.add','doc') 0",
	"MULTI; SET k v; EVAL redis.call('incr','list') 0; EXEC",
}

const beforeFailure = "SET text 1; RPUSH list a"

// The replica's own stream, and so each offset that it tells, ends in front of a write that has failed.
func TestStreamEndsInFrontOfAFailedWrite(t *testing.T) {
	for _, failing := range failingWrites {
		e, w, s := follower(t)
		end := e.Feed.Offset() + int64(len(streamOf(beforeFailure)))
		_, _, err := w.Replicate(s, streamOf(beforeFailure+";"+failing+"; SET text 2"))
		w.Forget(s)
		text := do(w, e.NewSession(nil), "GET text")
		if !errors.Is(err, engine.ErrFailedWrite) || e.Feed.Settle() != end || text != "$1\r\n1\r\n" || s.DB.Index() != 0 {
			t.Errorf("%s: error %v, offset %d instead of %d, GET replies %q, database %d", failing, err, e.Feed.Offset(), end, text, s.DB.Index())
		}
	}
}

// A write of many elements runs beside the link's worker, and adds itself to the stream.
func TestStreamEndsInFrontOfAFailedLongWrite(t *testing.T) {
	var request strings.Builder
	request.WriteString("ZADD scores")
	for i := range 100_000 {
		request.WriteString(" 1 m" + strconv.Itoa(i))
	}
	e, w, s := follower(t)
	begin := e.Feed.Offset()
	_, _, err := w.Replicate(s, streamOf(request.String()+" nonsense last"))
	if !errors.Is(err, engine.ErrFailedWrite) || e.Feed.Settle() != begin {
		t.Errorf("error %v, offset %d instead of %d", err, e.Feed.Offset(), begin)
	}
}

// wantFollowed checks that a replica with a role passes over the errors of some requests.
func wantFollowed(t *testing.T, role engine.Role, requests string) {
	t.Helper()
	e, w, s := follower(t)
	e.SetRole(role)
	stream := streamOf(beforeFailure + ";" + requests + "; SET text 2")
	end := e.Feed.Offset() + int64(len(stream))
	used, _, err := w.Replicate(s, stream)
	if err != nil || used != len(stream) || e.Feed.Settle() != end {
		t.Errorf("%s: error %v, %d of %d bytes used, offset %d instead of %d", requests, err, used, len(stream), e.Feed.Offset(), end)
	}
}

// Masters of Redis and Valkey send requests that fail on a replica although its data are right.
func TestHarmlessErrorsDoNotStopTheStream(t *testing.T) {
	for _, harmless := range []string{
		"MULTI; MULTI; SET k v; EXEC; EXEC",
		"MULTI; SET k v; PUBLISH channel; EXEC",
		"EVAL redis.pcall('incr','list')redis.call('set','k','v') 0",
		"EVAL redis.call('set','k','v')redis.call('incr','list') 0",
		"EVAL redis.call('set','k','v')return{err='full'} 0",
	} {
		wantFollowed(t, engine.Role{Replica: true, ReadOnly: true}, harmless)
	}
}

func TestWritableReplicaPassesOverFailedWrites(t *testing.T) {
	for _, failing := range failingWrites {
		wantFollowed(t, engine.Role{Replica: true}, failing)
	}
}
