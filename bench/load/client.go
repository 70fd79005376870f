//go:build linux

package load

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"kvorum/client"
	"kvorum/resp"
)

// Client is a connection for single commands. It is not safe for concurrent use.
type Client struct {
	Conn     *client.Conn
	requests []byte // buffer of Pipeline
}

// CommandTimeout is how long one command may take: a FLUSHALL of the peer takes seconds.
const CommandTimeout = 60 * time.Second

// Dial connects to a server.
func Dial(addr string) (*Client, error) {
	conn, err := net.DialTimeout("tcp", addr, 5*time.Second)
	if err != nil {
		return nil, err
	}
	return &Client{Conn: client.New(conn, CommandTimeout)}, nil
}

// Do sends one command and returns its reply as a string. The elements of an aggregate are joined
// by newlines, and a null reply is "". An error reply is returned as an error.
func (c *Client) Do(args ...string) (string, error) {
	v, err := c.Conn.Do(args...)
	if err == nil && v.IsError() {
		err = errors.New(string(v.Str))
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", args[0], err)
	}
	return plainText(&v), nil
}

func plainText(v *resp.Value) string {
	switch v.Type {
	case ':':
		return strconv.FormatInt(v.Int, 10)
	case '*':
		parts := make([]string, len(v.Elems))
		for i := range v.Elems {
			parts[i] = plainText(&v.Elems[i])
		}
		return strings.Join(parts, "\n")
	}
	return string(v.Str)
}

// Number sends one command and returns its integer reply.
func (c *Client) Number(args ...string) (int64, error) {
	s, err := c.Do(args...)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(s, 10, 64)
}

// Info returns the fields of one section of INFO, or of the default sections if section is "".
func (c *Client) Info(section string) (client.Info, error) {
	args := []string{"INFO", section}
	if section == "" {
		args = args[:1]
	}
	text, err := c.Do(args...)
	return client.ParseInfo(text), err
}

// Close closes the connection.
func (c *Client) Close() {
	_ = c.Conn.Close() // an error does not matter: all replies have been read
}

// Pipeline sends commands in one write, and reads their replies. Empty commands are left out. An error reply is returned as an error.
func (c *Client) Pipeline(commands ...[]string) error {
	requests, count := c.requests[:0], 0
	for _, words := range commands {
		if len(words) > 0 {
			requests, count = resp.AppendCommandStrings(requests, words...), count+1
		}
	}
	c.requests = requests
	err := c.Conn.Send(requests)
	for ; err == nil && count > 0; count-- {
		var v resp.Value
		if v, err = c.Conn.Read(); err == nil && v.IsError() {
			err = errors.New(string(v.Str))
		}
	}
	return err
}
