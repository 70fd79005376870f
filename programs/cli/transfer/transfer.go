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
	"kvorum/programs/cli/tool"
	"kvorum/programs/cmdline/link"
	"kvorum/programs/cmdline/reply"
	"kvorum/resp"
	"kvorum/rules/repl"
)

// replconf tells the master something about us. An old master may refuse it.
func replconf(t *tool.Tool, n *tool.Node, name, value string) (accepted bool, err error) {
	fmt.Fprintf(t.Err, "sending REPLCONF %s %s\n", name, value)
	v, err := n.Conn.Do("REPLCONF", name, value)
	if err != nil {
		return false, fmt.Errorf("Error: %s", link.Reason(err))
	}
	if v.IsError() {
		fmt.Fprintf(t.Err, "REPLCONF %s error: %s\n", name, v.Str)
	}
	return !v.IsError(), nil
}

// dial connects to the master, which may mark the end of its data instead of telling their size.
func dial(t *tool.Tool) (*tool.Node, error) {
	n, err := t.Dial()
	if err != nil {
		return nil, err
	}
	// Only Valkey knows the version: without it, Valkey 9 refuses to send TTLs of fields.
	if _, err = n.Conn.Do("REPLCONF", "version", repl.ValkeyVersion); err != nil {
		err = fmt.Errorf("Error: %s", link.Reason(err))
	} else {
		_, err = replconf(t, n, "capa", "eof")
	}
	if err != nil {
		_ = n.Conn.Close() // err is the reason
		return nil, err
	}
	return n, nil
}

// synchronize asks the master for a snapshot.
func synchronize(n *tool.Node) (*client.Snapshot, error) {
	if err := n.Conn.Send([]byte("SYNC\r\n")); err != nil {
		return nil, fmt.Errorf("Error writing to master: %s", link.Reason(err))
	}
	s, err := n.Conn.Snapshot()
	var line client.UnexpectedLine
	if errors.As(err, &line) {
		return nil, fmt.Errorf("SYNC with master failed: %s", string(line))
	}
	if err != nil {
		return nil, fmt.Errorf("Error reading bulk length while SYNCing: %s", link.Reason(err))
	}
	return s, nil
}

// RDB writes a snapshot of the server to a file, "-" for standard output. functions leaves the keys out.
// A file of the same name is replaced when the data are complete.
func RDB(t *tool.Tool, name string, functions bool) error {
	n, err := dial(t)
	if err != nil {
		return err
	}
	defer n.Conn.Close()
	if _, err := replconf(t, n, "rdb-only", "1"); err != nil {
		return err
	}
	if functions {
		ok, err := replconf(t, n, "rdb-filter-only", "functions")
		if err != nil || !ok {
			return errors.Join(err, errors.New("Failed requesting functions only RDB from server, aborting"))
		}
	}
	s, err := synchronize(n)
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
	err := vfs.Replace(name, 0o600, func(f *os.File) (err error) {
		opened = true
		size, err = io.Copy(f, data)
		if err != nil {
			return fmt.Errorf("the snapshot has ended early: %s", link.Reason(err))
		}
		return f.Chmod(0o644)
	})
	if !opened {
		return 0, fmt.Errorf("Error opening '%s': %s", name, logx.Reason(err))
	}
	return size, err
}

// Replica acts as a replica without data: it prints the commands that the master sends, as CSV.
func Replica(t *tool.Tool) error {
	n, err := dial(t)
	if err != nil {
		return err
	}
	defer n.Conn.Close()
	if _, err := replconf(t, n, "rdb-filter-only", ""); err != nil {
		return err
	}
	return follow(t, n)
}

// follow sends SYNC and prints the stream of commands until it ends.
func follow(t *tool.Tool, n *tool.Node) error {
	s, err := synchronize(n)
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
		// The first acknowledgement makes the master send the stream.
		if err := n.Conn.Send(resp.AppendCommandStrings(nil, "REPLCONF", "ACK", "0")); err != nil {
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
