// Package talk lets a test write each request and each reply as one line of text: c.Want("MGET a b", "[1 nil]").
// A Caller is for tests that look into the replies. StatusOfLongRequest is for the program's web servers.
//
// Tests only; no package of the program may import it.
package talk

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/test/peer"
)

// Client is a connection whose replies are read as text. A broken connection ends the test T.
type Client struct {
	*peer.Conn
	T testing.TB
}

// Caller is a connection to a server whose replies are read as values. A broken connection ends the test T with the server's log.
type Caller struct {
	T      testing.TB
	Conn   *peer.Conn
	Server *peer.Server
}

// Dial returns a connection that is closed with the test.
func Dial(t testing.TB, s *peer.Server) Caller {
	t.Helper()
	c, err := s.Dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return Caller{t, c, s}
}

// Must sends a request and returns its reply. An error reply ends the test.
func (c Caller) Must(words ...string) resp.Value {
	c.T.Helper()
	return c.checked(c.Conn.DoChecked(words...))
}

// Try sends a request and returns its reply, which may be an error reply.
func (c Caller) Try(words ...string) resp.Value {
	c.T.Helper()
	return c.checked(c.Conn.Do(words...))
}

func (c Caller) checked(v resp.Value, err error) resp.Value {
	c.T.Helper()
	if err != nil {
		c.T.Fatalf("%s: %v\n%s", c.Server, err, c.Server.Log())
	}
	return v
}

// Flat returns a reply in one line: the texts of all its elements, with nil for null.
func Flat(v resp.Value) string {
	switch {
	case v.Null:
		return "nil"
	case v.Type == ':':
		return fmt.Sprint(v.Int)
	case v.Type == '-':
		return "-" + string(v.Str)
	case !strings.ContainsRune("*~%>", rune(v.Type)):
		return string(v.Str)
	}
	var all []string
	for _, e := range v.Elems {
		all = append(all, Flat(e))
	}
	return "[" + strings.Join(all, " ") + "]"
}

// Say sends a request whose words are separated by spaces.
func (c Client) Say(line string) {
	c.T.Helper()
	if err := c.Send(resp.AppendCommandStrings(nil, strings.Fields(line)...)); err != nil {
		c.T.Fatalf("%s: %v", line, err)
	}
}

// Next returns the next reply or message.
func (c Client) Next() string {
	c.T.Helper()
	raw, err := c.Reply()
	if err != nil {
		c.T.Fatal(err)
	}
	v, err := peer.Parse(raw)
	if err != nil {
		c.T.Fatal(err)
	}
	return Flat(v)
}

// Ask sends a request and returns its reply.
func (c Client) Ask(line string) string {
	c.T.Helper()
	c.Say(line)
	return c.Next()
}

// Want fails the test unless the reply to a request is the text want. An error reply has only to begin with want.
func (c Client) Want(line, want string) {
	c.T.Helper()
	if got := c.Ask(line); !fits(got, want) {
		c.T.Fatalf("%.300s: have %.300q, want %q", line, got, want)
	}
}

// WantNext does what Want does for the next reply or message.
func (c Client) WantNext(want string) {
	c.T.Helper()
	if got := c.Next(); !fits(got, want) {
		c.T.Fatalf("have %.300q, want %q", got, want)
	}
}

func fits(got, want string) bool {
	return got == want || strings.HasPrefix(want, "-") && strings.HasPrefix(got, want)
}

// Await waits until the reply to a request contains a text.
func (c Client) Await(line, text string) {
	c.T.Helper()
	got := ""
	wait.For(c.T, line+" says "+text, func() bool { got = c.Ask(line); return strings.Contains(got, text) }, func() { c.T.Log(got) })
}

// AwaitIs waits until the reply to a request is a text.
func (c Client) AwaitIs(line, want string) {
	c.T.Helper()
	got := ""
	wait.For(c.T, line+" is "+want, func() bool { got = c.Ask(line); return got == want }, func() { c.T.Log(got) })
}
