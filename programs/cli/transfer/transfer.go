// Package transfer has the modes of the client that move data: --rdb, --functions-rdb, --replica and
// --pipe.
//
//	master ─► SYNC ─► snapshot ─┬─► file        --rdb, --functions-rdb
//	                            └─► stream      --replica prints it
//	standard input ─► requests ─► server, or the masters of a cluster     --pipe
//
// Each function is one mode and may be called once. Package tool gives it the server and the output.
package transfer

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"

	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/client"
	"kvorum/client/replica"
	"kvorum/programs/cli/tool"
	"kvorum/programs/cmdline/link"
	"kvorum/programs/cmdline/reply"
	"kvorum/resp"
)

// synchronize asks the master for a snapshot. Its errors are those of redis-cli.
func synchronize(t *tool.Tool, n *tool.Node, r replica.Request) (*client.Snapshot, error) {
	r.Diskless, r.Trace = true, t.Err
	s, err := replica.Sync(n.Conn, r)
	switch {
	case errors.Is(err, replica.ErrNoFilter):
		return nil, errors.New("Failed requesting functions only RDB from server, aborting")
	case client.IsReply(err):
		return nil, fmt.Errorf("SYNC with master failed: -%w", err)
	case err != nil:
		return nil, fmt.Errorf("Error reading bulk length while SYNCing: %s", link.Reason(err))
	}
	return s.RDB, nil
}

// RDB writes a snapshot of the server to a file, "-" for standard output. functions leaves the keys out.
// A file of the same name is replaced when the data are complete.
func RDB(t *tool.Tool, name string, functions bool) error {
	n, err := t.Dial()
	if err != nil {
		return err
	}
	defer n.Conn.Close()
	request := replica.Request{RDBOnly: true}
	if functions {
		request.Filter = replica.FunctionsOnly
	} else if info, _ := client.AskStatus(n.Conn.Do, "cluster"); info.Clustered { // the user may lack the permission for INFO
		fmt.Fprintln(t.Err, "Warning: this is a cluster node, so --rdb saves only one shard. To save all shards: kvorum backup save DIR --from HOST:PORT")
	}
	s, err := synchronize(t, n, request)
	if err != nil {
		return err
	}
	size := strconv.FormatInt(s.Size, 10) + " bytes"
	if s.Size < 0 {
		size = "bytes of bulk transfer until EOF marker"
	}
	fmt.Fprintf(t.Err, "SYNC sent to master, writing %s to '%s'\n", size, name)
	written, err := save(t, s, name)
	if err != nil {
		return err
	}
	if s.Size < 0 {
		fmt.Fprintf(t.Err, "Transfer finished with success after %d bytes\n", written)
	} else {
		fmt.Fprintln(t.Err, "Transfer finished with success.")
	}
	return nil
}

// save writes the data to a file and returns their size.
func save(t *tool.Tool, data io.Reader, name string) (int64, error) {
	if name == "-" {
		return io.Copy(t.Out, data)
	}
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		f, err := os.OpenFile(name, os.O_WRONLY, 0) // a device or a pipe
		if err != nil {
			return 0, err
		}
		n, err := io.Copy(f, data)
		return n, errors.Join(err, f.Close())
	}
	// COMPAT: cli-rdb-file: a transfer that fails leaves the old file as it was.
	size, opened := int64(0), false
	err := vfs.Replace(name, 0o644, func(f *os.File) (err error) {
		opened = true
		size, err = io.Copy(f, data)
		if err != nil {
			return fmt.Errorf("the snapshot has ended early: %s", link.Reason(err))
		}
		return nil
	})
	if !opened {
		return 0, fmt.Errorf("Error opening '%s': %s", name, logx.Reason(err))
	}
	return size, err
}

// Replica acts as a replica without data: it prints the commands that the master sends, as CSV.
func Replica(t *tool.Tool) error {
	n, err := t.Dial()
	if err != nil {
		return err
	}
	defer n.Conn.Close()
	s, err := synchronize(t, n, replica.Request{Filter: replica.Nothing})
	if err != nil {
		return err
	}
	size := strconv.FormatInt(s.Size, 10) + " bytes of bulk transfer..."
	if s.Size < 0 {
		size = "bytes of bulk transfer until EOF marker..."
	}
	fmt.Fprintf(t.Err, "SYNC with master, discarding %s\n", size)
	discarded, err := io.Copy(io.Discard, s)
	if err != nil {
		return fmt.Errorf("Error reading RDB payload while SYNCing: %s", link.Reason(err))
	}
	if s.Size < 0 {
		fmt.Fprintf(t.Err, "SYNC done after %d bytes. Logging commands from master.\n", discarded)
		if err := replica.Ack(n.Conn, 0); err != nil {
			return fmt.Errorf("Error: %s", link.Reason(err))
		}
	} else {
		fmt.Fprintln(t.Err, "SYNC done. Logging commands from master.")
	}
	style, replies := reply.Style{Format: reply.CSV}, resp.NewReplyReader(n.Conn.Rest())
	for {
		v, err := replies.Read()
		if err != nil {
			return fmt.Errorf("Error: %s", link.Reason(err))
		}
		t.Printf("%s", style.Append(nil, &v))
		if replies.Buffered() > 0 {
			continue
		}
		if err := t.Flush(); err != nil {
			return err
		}
	}
}
