//kvorum:also race

package dialing

// Real servers and Go's own resolver, with a name server inside the process.

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/client"
	"kvorum/internal/wait"
	"kvorum/kvorumtest"
	"kvorum/server/servertest"
)

// delays has the time.Duration that the name server takes for a name, by the name's first label.
var delays sync.Map

// answered has the first labels of the names whose address the name server has given out.
var answered sync.Map

// repointed has the first labels of the names whose address is 127.0.0.2, where no server listens.
var repointed sync.Map

func TestMain(m *testing.M) {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		ours, theirs := net.Pipe()
		go answerQuery(ctx, ours)
		return theirs, nil
	}}
	os.Exit(m.Run())
}

// answerQuery answers one query in the framing of DNS over TCP. Each name has the address 127.0.0.1 until it is repointed.
func answerQuery(ctx context.Context, conn net.Conn) {
	const headerSize, answerCountAt, typeA = 12, 7, 1
	defer conn.Close()
	var size uint16
	if binary.Read(conn, binary.BigEndian, &size) != nil {
		return
	}
	query := make([]byte, size)
	if _, err := io.ReadFull(conn, query); err != nil {
		return
	}

	question := query[headerSize:]
	nameSize := bytes.IndexByte(question, 0) + 1
	label := string(question[1:][:question[0]])
	if delay, ok := delays.Load(label); ok {
		select {
		case <-time.After(delay.(time.Duration)):
		case <-ctx.Done():
			return
		}
	}

	reply := append([]byte{query[0], query[1], 0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}, question[:nameSize+4]...)
	if binary.BigEndian.Uint16(question[nameSize:]) == typeA {
		answered.Store(label, true)
		reply[answerCountAt] = 1
		reply = append(reply, 0xc0, headerSize, 0, typeA, 0, 1, 0, 0, 0, 30, 0, 4, 127, 0, 0, 1)
		if _, ok := repointed.Load(label); ok {
			reply[len(reply)-1] = 2
		}
	}
	conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(reply))), reply...))
}

func delayLookups(t *testing.T, label string, delay time.Duration) {
	delays.Store(label, delay)
	t.Cleanup(func() { delays.Delete(label) })
}

func TestToolConnectsAlthoughTheLookupOutlastsItsTimeout(t *testing.T) {
	t.Parallel()
	_, port, _ := net.SplitHostPort(kvorumtest.Server(t).Addr())
	delayLookups(t, "tool", 1200*time.Millisecond)

	conn, err := client.Dialer{Timeout: time.Second}.Dial(t.Context(), "tool.test:"+port)
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}

func TestReplicaReconnectsWhileDNSIsSilent(t *testing.T) {
	t.Parallel()
	address := kvorumtest.Server(t).Addr()
	_, port, _ := net.SplitHostPort(address)
	master, replica := servertest.Dial(t, address), servertest.Start(t, "replicaof master.test "+port).Dial()
	wait.For(t, "the link", func() bool { return replica.Info("master_link_status") == "up" })

	delayLookups(t, "master", time.Hour)
	master.Do("CLIENT", "KILL", "TYPE", "replica")
	master.Do("SET", "k", "v")
	wait.For(t, "the write on the replica", func() bool { return replica.Str("GET", "k") == "v" })
}

func TestReplicaLeavesAnAddressThatALateAnswerContradicts(t *testing.T) {
	t.Parallel()
	address := kvorumtest.Server(t).Addr()
	_, port, _ := net.SplitHostPort(address)
	master, replica := servertest.Dial(t, address), servertest.Start(t, "replicaof moved"+port+".test "+port).Dial()
	wait.For(t, "the link", func() bool { return replica.Info("master_link_status") == "up" })

	delayLookups(t, "moved"+port, time.Hour)
	master.Do("CLIENT", "KILL", "TYPE", "replica")
	master.Do("SET", "k", "v")
	wait.For(t, "a link to the last address", func() bool { return replica.Str("GET", "k") == "v" })

	repointed.Store("moved"+port, true)
	delays.Delete("moved" + port)
	wait.For(t, "the end of that link", func() bool { return replica.Info("master_link_status") == "down" })
}

func TestSynchronousFailoverEndsWhileDNSIsSilent(t *testing.T) {
	t.Parallel()
	d := kvorumtest.Sentinel(t, 2, "min-sync-replicas 1", "sentinel resolve-hostnames yes")
	master, replicas := d.MasterOf("k"), d.ReplicasOf("k")
	var conns []*servertest.Conn
	for _, address := range replicas {
		c := servertest.Dial(t, address)
		c.Do("CONFIG", "SET", "replica-announce-ip", "member.test")
		conns = append(conns, c)
	}
	for _, c := range conns {
		wait.For(t, "both names in the group", func() bool {
			return strings.Count(c.Str("INFO", "everything"), "member.test") >= len(replicas)
		})
	}

	wait.For(t, "a lookup in advance", func() bool { _, ok := answered.Load("member"); return ok })

	delayLookups(t, "member", time.Hour)
	d.Kill(master)
	wait.For(t, "a write on a new master", func() bool { return acceptsWrite(replicas[0]) || acceptsWrite(replicas[1]) })
}

func acceptsWrite(address string) bool {
	conn, err := client.Dialer{Timeout: time.Second}.Dial(context.Background(), address)
	if err != nil {
		return false
	}
	defer conn.Close()
	_, err = conn.Call("SET", "k", "v")
	return err == nil
}
