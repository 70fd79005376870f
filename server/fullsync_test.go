package server_test

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/base/checksum"
	"kvorum/server"
	"kvorum/server/servertest"
)

// rawReplica is a replica whose side of a full synchronization the test performs step by step.
type rawReplica struct {
	t    testing.TB
	conn net.Conn
	in   *bufio.Reader
	mark string // mark that ends the payload; "" if the size is known
	size int    // size of the payload if there is no mark
	id   string // replication ID
	at   int64  // offset of the stream that belongs to the payload
	log  *servertest.Buffer
}

// askFull asks for a full synchronization, whose payload ends with a mark if eof is true.
func askFull(t testing.TB, in *servertest.Instance, eof bool) *rawReplica {
	t.Helper()
	capa := "capa psync2"
	if eof {
		capa = "capa eof capa psync2"
	}
	r := dialReplica(t, in, capa)
	fmt.Fprint(r.conn, "PSYNC ? -1\r\n")
	line := r.expect("+FULLRESYNC")
	if _, err := fmt.Sscanf(line, "+FULLRESYNC %s %d", &r.id, &r.at); err != nil {
		t.Fatalf("%q: %v", line, err)
	}
	return r
}

func dialReplica(t testing.TB, in *servertest.Instance, capa string) *rawReplica {
	t.Helper()
	conn, err := net.Dial("unix", in.Socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	r := &rawReplica{t: t, log: in.Log, conn: conn, in: bufio.NewReaderSize(conn, 1<<20)}
	conn.SetDeadline(time.Now().Add(2 * time.Minute))
	fmt.Fprintf(conn, "REPLCONF %s\r\n", capa)
	r.expect("+OK")
	return r
}

// expect reads lines, without the empty ones, until one begins with prefix, and returns it.
func (r *rawReplica) expect(prefix string) string {
	r.t.Helper()
	for {
		line, err := r.in.ReadString('\n')
		if err != nil {
			r.t.Fatalf("instead of %q: %v", prefix, err)
		}
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		if !strings.HasPrefix(line, prefix) {
			r.t.Fatalf("%q instead of %q", line, prefix)
		}
		return line
	}
}

// begin reads the line before the payload.
func (r *rawReplica) begin() {
	r.t.Helper()
	line := r.expect("$")
	if mark, ok := strings.CutPrefix(line, "$EOF:"); ok {
		r.mark = mark
		return
	}
	size, err := strconv.Atoi(line[1:])
	if err != nil {
		r.t.Fatal(err)
	}
	r.size = size
}

// payload reads the payload.
func (r *rawReplica) payload() []byte {
	r.t.Helper()
	if r.mark == "" {
		b := make([]byte, r.size)
		if _, err := io.ReadFull(r.in, b); err != nil {
			r.t.Fatal(err)
		}
		return b
	}
	var all []byte
	for !bytes.HasSuffix(all, []byte(r.mark)) {
		if _, err := r.in.Peek(1); err != nil {
			r.t.Fatal(err)
		}
		b, _ := r.in.Peek(r.in.Buffered())
		// Nothing follows the mark before the replica says that it has loaded the payload.
		all = append(all, b...)
		if _, err := r.in.Discard(len(b)); err != nil {
			r.t.Fatal(err)
		}
	}
	return bytes.TrimSuffix(all, []byte(r.mark))
}

// online tells the master that the payload is loaded.
func (r *rawReplica) online() { r.ack(0) }

// ack tells the master up to which offset the replica has the stream.
func (r *rawReplica) ack(offset int) { fmt.Fprintf(r.conn, "REPLCONF ACK %d\r\n", offset) }

// wantValues reads n SET commands from the stream, for k0, k1 ..., whose values end in the number
// of the key.
func (r *rawReplica) wantValues(n int, value string) {
	r.t.Helper()
	c := servertest.NewConn(r.t, &buffered{r.conn, r.in})
	for i := 0; i < n; {
		v, err := c.TryRead()
		if err != nil {
			r.t.Fatalf("at %d of %d: %v\n%s", i, n, err, r.log)
		}
		var words []string
		for _, e := range v.Elems {
			words = append(words, string(e.Str))
		}
		if len(words) != 3 || words[0] != "SET" {
			continue
		}
		if words[1] != "k"+strconv.Itoa(i) || words[2] != value+strconv.Itoa(i) {
			r.t.Fatalf("%s with %d bytes at %d", words[1], len(words[2]), i)
		}
		i++
	}
}

// buffered is a connection whose first bytes have been read into a buffer.
type buffered struct {
	net.Conn
	in io.Reader
}

func (b *buffered) Read(p []byte) (int, error) { return b.in.Read(p) }

// setMany sets the keys k0, k1 ... to values that end in the number of the key.
func setMany(c *servertest.Conn, n int, value string) {
	for i := range n {
		c.Want("+OK", "SET", "k"+strconv.Itoa(i), value+strconv.Itoa(i))
	}
}

// spools returns how many files without a name the server has open for replicas.
func spools(t testing.TB) (n int) {
	t.Helper()
	if runtime.GOOS != "linux" {
		return 0
	}
	list, err := filepath.Glob("/proc/self/fd/*")
	if err != nil {
		t.Fatal(err)
	}
	for _, fd := range list {
		if to, err := os.Readlink(fd); err == nil && strings.Contains(to, "temp-sync-") {
			n++
		}
	}
	return n
}

func streamMemory(t testing.TB, c *servertest.Conn) int {
	t.Helper()
	n, err := strconv.Atoi(c.Info("mem_total_replication_buffers"))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

const fullSyncValue = 1 << 20

// While a replica loads its snapshot, the stream waits on disk and not in memory. The replica
// gets all of it, even if this is more than the output limit of its class, and afterwards no file
// is left. This holds with and without repl-backlog-disk-size.
func TestStreamOfLoadingReplicaIsOnDisk(t *testing.T) {
	for _, tier := range []string{"0", "8mb"} {
		for _, eof := range []bool{true, false} {
			t.Run(fmt.Sprintf("tier=%s/eof=%v", tier, eof), func(t *testing.T) {
				// The snapshot takes a while. Without a mark it is sent when it is complete, and
				// the replica then counts as online although it still has to load it.
				await(t, func() bool { return spools(t) == 0 }) // files of other tests
				in := servertest.Start(t, "repl-diskless-sync-delay 0", "repl-backlog-size 1mb", "repl-backlog-disk-size "+tier,
					"client-output-buffer-limit replica 8mb 4mb 1", "rdb-key-save-delay 1000")
				c := in.Dial()
				for i := range 200 {
					c.Want("+OK", "SET", "old"+strconv.Itoa(i), "v")
				}
				r := askFull(t, in, eof)
				if eof {
					r.begin()
				}
				const n = 24
				value := strings.Repeat("v", fullSyncValue)
				setMany(c, n, value)
				await(t, func() bool { return streamMemory(t, c) < 8<<20 })
				if !eof {
					r.begin()
				}
				if b := r.payload(); !bytes.HasPrefix(b, []byte("REDIS")) {
					t.Fatalf("a payload of %d bytes", len(b))
				}
				r.online()
				r.wantValues(n, value)
				await(t, func() bool { return c.Info("slave0") != "" && strings.Contains(c.Info("slave0"), "state=online") })
				if tier == "0" {
					await(t, func() bool { return spools(t) == 0 })
				}
				if full := c.Info("sync_full"); full != "1" {
					t.Errorf("%s full synchronizations\n%s", full, in.Log)
				}
			})
		}
	}
}

// Files for a replica are removed with it: at once if the replica needs a new snapshot anyway,
// else when it has been away for repl-timeout.
func TestStreamFilesGoWithTheReplica(t *testing.T) {
	await(t, func() bool { return spools(t) == 0 }) // files of other tests
	in := servertest.Start(t, "repl-diskless-sync-delay 0", "repl-backlog-size 1mb", "rdbcompression no")
	c := in.Dial()
	value := strings.Repeat("v", fullSyncValue)
	setMany(c, 16, value) // more than the sockets hold while nobody reads
	for _, loaded := range []bool{false, true} {
		r := askFull(t, in, true)
		if loaded {
			r.begin()
			r.payload()
		}
		setMany(c, 16, value)
		await(t, func() bool { return in.Server.StreamOnDisk() > 8<<20 })
		if loaded {
			r.online()
			await(t, func() bool { return strings.Contains(c.Info("slave0"), "state=online") })
		}
		if loaded {
			c.Want("+OK", "CONFIG", "SET", "repl-timeout", "1")
		}
		r.conn.Close()
		await(t, func() bool { return in.Server.StreamOnDisk() == 0 && spools(t) == 0 })
		await(t, func() bool { return streamMemory(t, c) < 2<<20 })
	}
}

// loadingWithFullDisk returns a master whose disk is full, and a replica that is loading its snapshot. The master has written 8 values
// since, has seen the disk fail, and has room for 12 in memory. More values before that would count as a slow disk.
func loadingWithFullDisk(t *testing.T, value string) (*servertest.Instance, *servertest.Conn, *rawReplica) {
	t.Helper()
	in := servertest.Start(t, "repl-diskless-sync-delay 0", "repl-backlog-size 1mb", "client-output-buffer-limit replica 12mb 0 0")
	c := in.Dial()
	in.Server.FailStreamDisk(server.ErrDiskFull, 1<<20)
	r := askFull(t, in, true)
	r.begin()
	r.payload()
	setMany(c, 8, value)
	await(t, func() bool {
		return strings.Contains(in.Log.String(), "Can't write the replication stream to disk, keeping it in memory until writes succeed: No space left on device")
	})
	return in, c, r
}

// If the disk fails the stream stays in memory.
func TestStreamStaysInMemoryWithoutDisk(t *testing.T) {
	t.Parallel()
	value := strings.Repeat("v", fullSyncValue)
	_, _, r := loadingWithFullDisk(t, value)
	r.online()
	r.wantValues(8, value)
}

// When that stream reaches the output limit of its class, the replica is closed, and the log says why.
func TestStreamWithoutDiskEndsAtTheOutputLimit(t *testing.T) {
	t.Parallel()
	value := strings.Repeat("v", fullSyncValue)
	in, c, r := loadingWithFullDisk(t, value)
	setMany(c, 16, value)
	await(t, func() bool {
		return strings.Contains(in.Log.String(), "discarding what was stored there: No space left on device")
	})
	await(t, func() bool { return streamMemory(t, c) < 4<<20 })
	r.online()
	if _, err := io.Copy(io.Discard, r.in); err != nil {
		t.Error(err)
	}
	if log := in.Log.String(); !strings.Contains(log, "The replication stream that a replica needs is no longer available") {
		t.Errorf("%s", log)
	}
	// The disk works again: the next replica gets everything.
	in.Server.FailStreamDisk(nil, 64<<20)
	r = askFull(t, in, true)
	r.begin()
	r.payload()
	setMany(c, 24, value)
	r.online()
	r.wantValues(24, value)
}

// A replica may say that it has loaded its snapshot as soon as the snapshot was sent, and need
// not say it again to get the stream.
func TestReplicaThatLoadsAtOnce(t *testing.T) {
	in := servertest.Start(t, "repl-diskless-sync-delay 0")
	c := in.Dial()
	for range 20 {
		r := askFull(t, in, true)
		r.begin()
		r.payload()
		r.online()
		await(t, func() bool { return strings.Contains(c.Info("slave0"), "state=online") })
		r.conn.Close()
		await(t, func() bool { return c.Info("connected_slaves") == "0" })
	}
}

// Every replica gets the whole snapshot, with a mark at its end and without, although they read
// it in pieces and at the same time.
func TestSnapshotReachesTakersWhole(t *testing.T) {
	in := servertest.Start(t, "repl-diskless-sync-delay 0", "rdbcompression no")
	c := in.Dial()
	random := rand.New(rand.NewPCG(1, 2))
	value := make([]byte, fullSyncValue)
	for i := range 12 {
		for j := range value {
			value[j] = byte(random.Uint32())
		}
		c.Want("+OK", "SET", "k"+strconv.Itoa(i), string(value))
	}
	for _, eof := range []bool{true, false} {
		var takers []*rawReplica
		for range 3 {
			takers = append(takers, askFull(t, in, eof))
		}
		for i, r := range takers {
			r.begin()
			b := r.payload()
			sum := binary.LittleEndian.Uint64(b[len(b)-8:])
			if have := checksum.CRC64(0, b[:len(b)-8]); have != sum || len(b) < 12*fullSyncValue {
				t.Errorf("taker %d of a payload of %d bytes: sum %x instead of %x", i, len(b), have, sum)
			}
			r.conn.Close()
		}
	}
	await(t, func() bool { return c.Info("connected_slaves") == "0" && spools(t) == 0 })
}

// A client that wants only the snapshot is disconnected when it has it.
func TestSnapshotOnly(t *testing.T) {
	for _, diskless := range []string{"yes", "no"} {
		s := servertest.Start(t, "repl-diskless-sync-delay 0", "repl-diskless-sync "+diskless)
		c := s.Dial()
		c.Want("+OK", "SET", "a", "1")
		conn, err := net.Dial("unix", s.Socket)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		r := &rawReplica{t: t, log: s.Log, conn: conn, in: bufio.NewReader(conn)}
		conn.SetDeadline(time.Now().Add(2 * time.Minute))
		fmt.Fprint(conn, "REPLCONF capa eof rdb-only 1\r\n")
		r.expect("+OK")
		fmt.Fprint(conn, "SYNC\r\n")
		r.begin()
		if b := r.payload(); !strings.HasPrefix(string(b), "REDIS") {
			t.Errorf("%q", b)
		}
		if rest, err := io.ReadAll(r.in); err != nil || len(rest) > 0 {
			t.Errorf("behind the snapshot: %q, %v", rest, err)
		}
		await(t, func() bool { return c.Info("connected_slaves") == "0" })
	}
}
