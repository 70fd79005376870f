package server_test

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/server/servertest"
)

// scripted is a master whose side of the connection is played by a test.
type scripted struct {
	t    *testing.T
	ln   net.Listener
	conn net.Conn
	in   *bufio.Reader

	nodeID string // what a replica in a cluster has told
}

func newScripted(t *testing.T) *scripted {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	return &scripted{t: t, ln: ln}
}

func (m *scripted) port() string { return strconv.Itoa(m.ln.Addr().(*net.TCPAddr).Port) }

// accept waits for the replica to connect.
func (m *scripted) accept() {
	m.t.Helper()
	conn, err := m.ln.Accept()
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(2 * time.Minute))
	m.conn, m.in = conn, bufio.NewReader(conn)
}

// read returns the words of the next request, separated by blanks.
func (m *scripted) read() string {
	m.t.Helper()
	number := func() int {
		text, err := m.in.ReadString('\n')
		for err == nil && text == "\n" {
			text, err = m.in.ReadString('\n')
		}
		n, numErr := strconv.Atoi(strings.TrimRight(text, "\r\n")[1:])
		if err != nil || numErr != nil {
			m.t.Fatal(text, err, numErr)
		}
		return n
	}
	var words []string
	for range number() {
		b := make([]byte, number()+2)
		if _, err := io.ReadFull(m.in, b); err != nil {
			m.t.Fatal(err)
		}
		words = append(words, string(b[:len(b)-2]))
	}
	return strings.Join(words, " ")
}

// answer sends text when a request has arrived that begins with want.
func (m *scripted) answer(want, text string) {
	m.t.Helper()
	have := m.read()
	if id, found := strings.CutPrefix(have, "REPLCONF set-cluster-node-id "); found {
		m.nodeID = id
		fmt.Fprint(m.conn, "+OK\r\n")
		have = m.read()
	}
	if !strings.HasPrefix(have, want) {
		m.t.Fatalf("the replica says %q, not %q", have, want)
	}
	fmt.Fprint(m.conn, text)
}

// shakeHands answers all requests before PSYNC.
func (m *scripted) shakeHands() {
	m.t.Helper()
	m.accept()
	m.answer("PING", "+PONG\r\n")
	m.answer("REPLCONF listening-port", "+OK\r\n")
	m.answer("REPLCONF capa", "+OK\r\n")
	m.answer("REPLCONF version", "-ERR Unrecognized REPLCONF option: version\r\n") // as Redis does
}

// A payload without keys, and the replication ID that belongs to it.
var (
	nothing      = "REDIS0010\xff" + strings.Repeat("\x00", 8)
	masterReplID = strings.Repeat("a", 40)
)

func (m *scripted) giveAll(offset int) {
	m.t.Helper()
	m.shakeHands()
	m.answer("PSYNC ? -1", fmt.Sprintf("+FULLRESYNC %s %d\r\n$%d\r\n%s", masterReplID, offset, len(nothing), nothing))
}

// ROLE and INFO show the state of a link that cannot be established.
func TestLinkThatFails(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t)
	c, m := s.Dial(), newScripted(t)
	c.Want("+OK", "REPLICAOF", "127.0.0.1", m.port())
	m.accept()
	m.answer("PING", "-ERR no\r\n")
	await(t, func() bool { return c.Info("master_sync_last_error") == "PING: -ERR no" })
	for name, want := range map[string]string{
		"slave_repl_offset": "0", "slave_read_repl_offset": "0", "master_link_down_since_seconds": "-1", "total_disconnect_time_sec": "0",
	} {
		if have := c.Info(name); have != want {
			t.Errorf("%s is %s, not %s", name, have, want)
		}
	}
	m.giveAll(1000)
	await(t, func() bool { return c.Info("master_link_status") == "up" })
	if attempts := c.Info("master_current_sync_attempts"); attempts != "2" || attempts != c.Info("master_total_sync_attempts") {
		t.Errorf("%s attempts, %s in all", attempts, c.Info("master_total_sync_attempts"))
	}
	offset := func() string { v := c.Do("ROLE"); return v[strings.LastIndex(v, " ")+1:] }
	if have := offset(); !strings.Contains(have, "1000") {
		t.Errorf("ROLE tells %s", have)
	}
	m.ln.Close()
	m.conn.Close()
	await(t, func() bool { return c.Info("master_link_status") == "down" })
	if have := offset(); !strings.Contains(have, "-1") || c.Info("slave_repl_offset") != "1000" {
		t.Errorf("without link ROLE tells %s, INFO %s", have, c.Info("slave_repl_offset"))
	}
}

// If the connection breaks while a master sends its data, the replica's log has Redis's words for it.
func TestLogOfBrokenData(t *testing.T) {
	s := servertest.Start(t, "repl-diskless-load swapdb")
	m := newScripted(t)
	s.Dial().Want("+OK", "REPLICAOF", "127.0.0.1", m.port())
	m.shakeHands()
	m.answer("PSYNC ? -1", fmt.Sprintf("+FULLRESYNC %s 0\r\n$%d\r\n%s", masterReplID, len(nothing), nothing[:len(nothing)-9]))
	m.conn.Close()
	await(t, func() bool { return strings.Contains(s.Log.String(), "Internal error in RDB") })
}

// If the stream of a master has something that looks like an inline request, the stream is
// damaged: the replica does not execute it and does not continue with this replication ID.
func TestMasterThatSpeaksInline(t *testing.T) {
	s := servertest.Start(t)
	c, m := s.Dial(), newScripted(t)
	c.Want("+OK", "REPLICAOF", "127.0.0.1", m.port())
	m.giveAll(0)
	fmt.Fprint(m.conn, "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n\r\nSET b 1\r\n")
	m.giveAll(0) // the replica has asked with PSYNC ? -1
	await(t, func() bool { return c.Info("master_link_status") == "up" })
	if log := s.Log.String(); !strings.Contains(log, "Receiving inline protocol from master, master stream corruption?") ||
		!strings.Contains(log, "Protocol error (Master using the inline protocol. Desync?) from client: id=") {
		t.Error(log)
	}
}

// A master refuses a replica because of a missing password. The replica keeps its replication ID: with
// the right password it continues with the stream.
func TestRefusalKeepsTheReplID(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t)
	c, m := s.Dial(), newScripted(t)
	c.Want("+OK", "REPLICAOF", "127.0.0.1", m.port())
	m.giveAll(7)
	m.conn.Close()
	m.shakeHands()
	m.answer("PSYNC "+masterReplID+" 8", "-NOAUTH Authentication required.\r\n")
	if line, err := m.in.ReadString('\n'); err != nil || line != "SYNC\r\n" {
		t.Fatal(line, err)
	}
	fmt.Fprint(m.conn, "-NOAUTH Authentication required.\r\n")
	m.shakeHands()
	m.answer("PSYNC "+masterReplID+" 8", "+CONTINUE\r\n")
	await(t, func() bool { return c.Info("master_link_status") == "up" })
}

// A replica that sends a request is disconnected: the reply would stand in the middle of its
// stream.
func TestReplicaThatAsks(t *testing.T) {
	s := servertest.Start(t)
	admin := s.Dial()
	for _, request := range [][]string{{"PING"}, {"GET", "a"}, {"INFO"}, {"REPLCONF", "nonsense", "1"}} {
		replica := s.Dial()
		replica.Send("PSYNC", "?", "-1")
		await(t, func() bool { return admin.Str("CLIENT", "LIST", "TYPE", "replica") != "" })
		replica.Send(request...)
		await(t, func() bool { return admin.Str("CLIENT", "LIST", "TYPE", "replica") == "" })
		if want := "Replica generated a reply to command '" + strings.ToLower(request[0]) + "', disconnecting it: id="; !strings.Contains(s.Log.String(), want) {
			t.Error("the log lacks", want)
		}
	}
	admin.Want("-ERR value is not an integer or out of range", "PSYNC", "?", "x")
	for _, want := range []string{
		"== CRITICAL == This master is sending an error to its replica: 'Replica can't interact with the keyspace' after processing the command 'get'",
		"asks for synchronization but with a wrong offset",
	} {
		if !strings.Contains(s.Log.String(), want) {
			t.Error("the log lacks", want)
		}
	}
}

// A replica without any replication ID shows offset 1, like Redis.
func TestReplicaWithoutReplID(t *testing.T) {
	t.Parallel()
	m := newScripted(t)
	s := servertest.Start(t, "replicaof 127.0.0.1 "+m.port())
	c := s.Dial()
	m.shakeHands()
	if have := c.Info("slave_repl_offset"); have != "1" {
		t.Error(have)
	}
	m.answer("PSYNC ? -1", "+FULLRESYNC "+masterReplID+" 9\r\n")
	await(t, func() bool { return c.Info("master_sync_in_progress") == "1" })
	for name, want := range map[string]string{
		"master_sync_total_bytes": "-1", "master_sync_read_bytes": "0", "master_sync_left_bytes": "-1", "master_link_status": "down",
	} {
		if have := c.Info(name); have != want {
			t.Errorf("%s is %s, not %s", name, have, want)
		}
	}
}

// A client that tracks keys on a replica is told when the data of a master replace all others.
func TestTrackingClientOfNewReplica(t *testing.T) {
	m := newScripted(t)
	s := servertest.Start(t)
	c, tracker := s.Dial(), s.Dial()
	tracker.Do("HELLO", "3")
	tracker.Want("+OK", "CLIENT", "TRACKING", "on")
	c.Want("+OK", "REPLICAOF", "127.0.0.1", m.port())
	m.giveAll(0)
	if push := tracker.Read(); push.Type != '>' || string(push.Elems[0].Str) != "invalidate" || !push.Elems[1].Null {
		t.Errorf("the client is told %q", push.Text())
	}
}

// MONITOR on a replica shows the commands that the master sends.
func TestMonitorOfReplica(t *testing.T) {
	t.Parallel()
	m := newScripted(t)
	s := servertest.Start(t, "replicaof 127.0.0.1 "+m.port())
	c := s.Dial()
	m.giveAll(0)
	await(t, func() bool { return c.Info("master_link_status") == "up" })
	monitor := s.Dial()
	monitor.Want("+OK", "MONITOR")
	fmt.Fprint(m.conn, "*2\r\n$6\r\nSELECT\r\n$1\r\n3\r\n*1\r\n$5\r\nMULTI\r\n*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n*1\r\n$4\r\nEXEC\r\n")
	for _, want := range []string{`[3 %s] "SELECT" "3"`, `[3 %s] "MULTI"`, `[3 %s] "SET" "a" "1"`, `[3 %s] "EXEC"`} {
		if line := string(monitor.Read().Str); !strings.Contains(line, fmt.Sprintf(want, "127.0.0.1:"+m.port())) {
			t.Errorf("%s lacks %s", line, want)
		}
	}
}

// A replica that stops to read its snapshot is disconnected after repl-timeout: otherwise the
// master would keep the snapshot and the stream for ever.
func TestReplicaThatTakesNothing(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, "repl-diskless-sync-delay 0", "repl-timeout 1", "rdbcompression no")
	admin := s.Dial()
	admin.Want("+OK", "SET", "k", strings.Repeat("x", 8<<20))
	conn, err := net.Dial("unix", s.Socket)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "PSYNC ? -1\r\n")
	await(t, func() bool { return strings.Contains(admin.Info("slave0"), "state=send_bulk") })
	await(t, func() bool { return admin.Info("connected_slaves") == "0" })
	awaitLog(t, s.Log.String, `Disconnecting timedout replica \(full sync\)`)
}

// While a replica loads its data, it tells its master once a second that it is alive.
func TestLoadingReplicaIsHeardOf(t *testing.T) {
	t.Parallel()
	const keys = 100_000
	s := servertest.Start(t)
	c, m := s.Dial(), newScripted(t)
	c.Want("+OK", "REPLICAOF", "127.0.0.1", m.port())
	m.shakeHands()
	payload := []byte("REDIS0010")
	for i := range keys {
		key := fmt.Sprintf("key:%06d", i)
		payload = append(payload, 0, byte(len(key)))
		payload = append(payload, key...)
		payload = append(payload, 1, 'v')
	}
	payload = append(append(payload, 0xff), make([]byte, 8)...)
	began := time.Now()
	m.answer("PSYNC ? -1", fmt.Sprintf("+FULLRESYNC %s 0\r\n$%d\r\n%s", masterReplID, len(payload), payload))
	heard := 0
	for {
		b, err := m.in.ReadByte()
		if err != nil {
			t.Fatal(err)
		}
		if b == '*' { // the beginning of an acknowledgement
			break
		}
		heard++
	}
	if limit := 2 + int(time.Since(began)/time.Second); heard == 0 || heard > limit {
		t.Errorf("%d empty lines", heard)
	}
	c.Want(":"+strconv.Itoa(keys), "DBSIZE")
}

// If a master stops in the middle of a large value, only the replication waits; clients are
// served.
func TestStalledLargeValueStopsNobody(t *testing.T) {
	t.Parallel()
	const fields = 400_000
	s := servertest.Start(t, "repl-diskless-load swapdb")
	c, m := s.Dial(), newScripted(t)
	c.Want("+OK", "REPLICAOF", "127.0.0.1", m.port())
	m.shakeHands()
	payload := binary.BigEndian.AppendUint32([]byte("REDIS0010\x04\x01h\x80"), fields)
	for i := range fields {
		payload = fmt.Appendf(payload, "\x0cfield:%06d\x08%08d", i, i)
	}
	payload = append(append(payload, 0xff), make([]byte, 8)...)
	half := len(payload) / 2
	m.answer("PSYNC ? -1", fmt.Sprintf("+FULLRESYNC %s 0\r\n$%d\r\n%s", masterReplID, len(payload), payload[:half]))
	await(t, func() bool { // the server has read nearly everything that was sent
		left, err := strconv.Atoi(c.Info("master_sync_left_bytes"))
		return err == nil && left > 0 && left < len(payload)-half+1<<20
	})
	if text := c.Do("INFO", "commandstats"); !strings.Contains(text, "cmdstat_info") { // all loops stop for it
		t.Errorf("%q", text)
	}
	if _, err := m.conn.Write(payload[half:]); err != nil {
		t.Fatal(err)
	}
	await(t, func() bool { return c.Do("HLEN", "h") == ":"+strconv.Itoa(fields) })
}

// The limits for clients do not apply to a master: a replica accepts everything that its master
// has accepted.
func TestMasterIsNotLimited(t *testing.T) {
	t.Parallel()
	m := newScripted(t)
	s := servertest.Start(t, "replicaof 127.0.0.1 "+m.port(), "proto-max-bulk-len 1mb", "client-query-buffer-limit 1mb")
	c := s.Dial()
	m.giveAll(0)
	const size = 3 << 20
	fmt.Fprintf(m.conn, "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$%d\r\n%s\r\n*4\r\n$8\r\nSETRANGE\r\n$1\r\nb\r\n$7\r\n3145727\r\n$1\r\nx\r\n", size, strings.Repeat("x", size))
	await(t, func() bool { return c.Do("STRLEN", "b") == ":3145728" })
	c.Want(":3145728", "STRLEN", "a")
	if c.Info("master_link_status") != "up" {
		t.Error("the link was given up")
	}
}
