package transfer

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"time"

	"kvorum/programs/cli/tool"
	"kvorum/programs/cmdline/link"
	"kvorum/resp"
)

// chunk is the number of bytes that are read from standard input at once.
const chunk = 64 << 10

// signSize is the size of the random text that the last request gets back.
const signSize = 20

// ErrReplies says that the server has replied errors. They have been printed.
var ErrReplies = errors.New("error replies")

// answers are counted replies.
type answers struct{ replies, errors int }

func (a answers) report(t *tool.Tool) error {
	t.Printf("errors: %d, replies: %d\n", a.errors, a.replies)
	if a.errors > 0 {
		return errors.Join(t.Flush(), ErrReplies)
	}
	return nil
}

// Pipe sends requests in the Redis protocol from in to the server as they are, and counts the replies.
// timeout limits the wait for replies after the last request; 0 means for ever.
func Pipe(t *tool.Tool, in io.Reader, timeout time.Duration) error {
	if t.Cluster {
		return pipeCluster(t, in)
	}
	n, err := t.Dial()
	if err != nil {
		return err
	}
	defer n.Conn.Close()
	sign := make([]byte, signSize)
	_, _ = rand.Read(sign) // never fails
	type outcome struct {
		answers
		err error
	}
	heard, done := make(chan struct{}, 1), make(chan outcome, 1)
	go func() {
		a, err := count(t, n, sign, heard)
		done <- outcome{a, err}
	}()
	if err := feed(n, in, sign); err != nil {
		select {
		case o := <-done: // the server has said why it hung up
			return errors.Join(o.err, o.report(t))
		case <-time.After(time.Second):
			return err
		}
	}
	t.Printf("All data transferred. Waiting for the last reply...\n")
	if err := t.Flush(); err != nil {
		return err
	}
	for {
		var late <-chan time.Time
		if timeout > 0 {
			late = time.After(timeout)
		}
		select {
		case <-heard:
		case o := <-done:
			if o.err != nil {
				return o.err
			}
			t.Printf("Last reply received from server.\n")
			return o.report(t)
		case <-late:
			_ = n.Conn.Close() // ends count, whose totals are needed
			o := <-done
			fmt.Fprintf(t.Err, "No replies for %d seconds: exiting.\n", int(timeout.Seconds()))
			o.errors++ // as in redis-cli, the timeout counts as an error
			return o.report(t)
		}
	}
}

// feed sends everything from in, and an ECHO whose reply is the last one. A line end before it ends
// an incomplete line.
func feed(n *tool.Node, in io.Reader, sign []byte) error {
	buf := make([]byte, chunk)
	for {
		size, err := in.Read(buf)
		if size > 0 {
			if err := n.Conn.Send(buf[:size]); err != nil {
				return fmt.Errorf("Error writing to the server: %s", link.Reason(err))
			}
		}
		if err == io.EOF {
			return n.Conn.Send(resp.AppendCommand([]byte("\r\n"), []byte("ECHO"), sign))
		}
		if err != nil {
			return fmt.Errorf("Error reading from stdin: %w", err)
		}
	}
}

// count reads replies until the one with the sign. Each reply is a word to heard.
func count(t *tool.Tool, n *tool.Node, sign []byte, heard chan<- struct{}) (a answers, err error) {
	for {
		v, err := n.Conn.Read()
		if err != nil {
			return a, fmt.Errorf("Error reading replies from server: %s", link.Reason(err))
		}
		select {
		case heard <- struct{}{}:
		default:
		}
		if bytes.Equal(v.Str, sign) {
			return a, nil
		}
		a.add(t, &v)
	}
}

func (a *answers) add(t *tool.Tool, v *resp.Value) {
	a.replies++
	if v.IsError() {
		a.errors++
		fmt.Fprintf(t.Err, "%s\n", v.Str)
	}
}
