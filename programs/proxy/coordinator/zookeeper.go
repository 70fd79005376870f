package coordinator

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"kvorum/client"
)

// Each message of ZooKeeper's protocol begins with its length. Numbers are big-endian, and a text is its length and its bytes.
//
//	handshake   version 0, newest transaction (8 bytes), timeout in ms, session (8), password
//	its reply   version, timeout in ms (0: the session has expired), session (8), password
//	request     number, operation, arguments
//	its reply   number, transaction (8), error, results

const (
	opCreate = 1
	opDelete = 2
	opExists = 3
	opRead   = 4
	opAuth   = 100
	opClose  = -11

	numberAuth = -4 // ZooKeeper wants this number for opAuth
	noWatch    = byte(0)

	errNoNode     zooError = -101
	errNoAuth     zooError = -102
	errNodeExists zooError = -110

	ephemeral          = 1
	permissionsAll     = 31
	permissionsOfEntry = 19 // read, write, administer
)

// zooError is an error that ZooKeeper has replied.
type zooError int32

func (e zooError) Error() string {
	if e == errNoAuth {
		return "a user and password with permission for the entry are needed"
	}
	return fmt.Sprintf("ZooKeeper's error %d", int32(e))
}

// zooKeeper keeps the entry as an ephemeral node, which lives as long as its session.
type zooKeeper struct {
	Options
	path string
	data []byte

	conn     net.Conn // nil after an error
	session  int64    // 0 before the first handshake
	password []byte
	granted  time.Duration // timeout of the session, as the server has chosen it
	made     bool          // the session has made the entry
}

func (z *zooKeeper) every() time.Duration { return min(z.granted/3, checkEvery) }

func (z *zooKeeper) read(address string) ([]byte, error) {
	defer func() {
		_ = z.remove(address) // a session that is not closed expires
		z.conn, z.session = nil, 0
	}()
	if err := z.connect(address); err != nil {
		return nil, err
	}
	results, err := z.ask(1, opRead, z.path, noWatch)
	switch {
	case err == errNoNode:
		return nil, errNoEntry
	case err != nil:
		return nil, err
	case len(results) < 4 || int(int32(binary.BigEndian.Uint32(results))) > len(results)-4:
		return nil, errors.New("its reply does not fit the request")
	}
	return results[4:][:max(int32(binary.BigEndian.Uint32(results)), 0)], nil // the length -1 stands for no data
}

func (z *zooKeeper) renew(address string) (err error) {
	if z.conn == nil {
		err = z.connect(address)
	}
	if err == nil && z.made { // any request keeps the session alive
		err = z.call(1, opExists, z.path, noWatch)
	}
	if err == errNoNode || err == nil && !z.made {
		err = z.create()
	}
	if err != nil && z.conn != nil {
		_ = z.conn.Close() // err says what is wrong
		z.conn = nil
	}
	return err
}

func (z *zooKeeper) remove(string) error {
	if z.conn == nil {
		return errors.New("there is no connection")
	}
	defer z.conn.Close()
	return z.call(1, opClose)
}

// connect continues the session at a server, or begins one.
func (z *zooKeeper) connect(address string) (err error) {
	if _, _, err := net.SplitHostPort(address); err != nil {
		address = net.JoinHostPort(address, "2181")
	}
	z.conn, err = client.Dialer{Timeout: exchangeMax}.Connect(context.Background(), address)
	if err != nil {
		return err
	}
	if z.session == 0 {
		z.password = make([]byte, 16)
	}
	reply, err := z.exchange(int32(0), int64(0), int32(z.Timeout.Milliseconds()), z.session, z.password)
	if err != nil {
		return err
	}
	const passwordAt = 20
	if len(reply) < passwordAt || int(binary.BigEndian.Uint32(reply[16:])) > len(reply)-passwordAt {
		return errors.New("it does not speak ZooKeeper's protocol")
	}
	z.granted = time.Duration(int32(binary.BigEndian.Uint32(reply[4:]))) * time.Millisecond
	if z.granted <= 0 {
		z.session, z.made = 0, false
		return errors.New("the session has expired")
	}
	z.session, z.password = int64(binary.BigEndian.Uint64(reply[8:])), reply[passwordAt:][:binary.BigEndian.Uint32(reply[16:])]
	if z.Auth == "" {
		return nil
	}
	return z.call(numberAuth, opAuth, int32(0), "digest", z.Auth)
}

// create makes the entry and the nodes above it. It replaces the entry of an earlier process, which would expire with that one's session.
func (z *zooKeeper) create() error {
	scheme, id := "world", "anyone"
	if z.Auth != "" {
		scheme, id = "auth", "" // the user of this session
	}
	if err := z.call(1, opDelete, z.path, int32(-1)); err != nil && err != errNoNode {
		return err
	}
	var create func(path string, data []byte, permissions, flags int32) error
	create = func(path string, data []byte, permissions, flags int32) error {
		err := z.call(1, opCreate, path, data, int32(1), permissions, scheme, id, flags)
		if above := path[:strings.LastIndexByte(path, '/')]; err == errNoNode && above != "" {
			if err = create(above, nil, permissionsAll, 0); err == nil || err == errNodeExists {
				err = z.call(1, opCreate, path, data, int32(1), permissions, scheme, id, flags)
			}
		}
		return err
	}
	err := create(z.path, z.data, permissionsOfEntry, ephemeral)
	z.made = err == nil
	return err
}

// call sends a request and returns the error in its reply.
func (z *zooKeeper) call(number, operation int32, arguments ...any) error {
	_, err := z.ask(number, operation, arguments...)
	return err
}

// ask sends a request and returns the results, or the error, in its reply.
func (z *zooKeeper) ask(number, operation int32, arguments ...any) (results []byte, err error) {
	const errorAt = 12
	reply, err := z.exchange(append([]any{number, operation}, arguments...)...)
	switch {
	case err != nil:
		return nil, err
	case len(reply) < errorAt+4 || int32(binary.BigEndian.Uint32(reply)) != number:
		return nil, errors.New("its reply does not fit the request")
	}
	if code := zooError(binary.BigEndian.Uint32(reply[errorAt:])); code != 0 {
		return nil, code
	}
	return reply[errorAt+4:], nil
}

// exchange sends a message of numbers and texts, and returns the next message of the server.
func (z *zooKeeper) exchange(fields ...any) ([]byte, error) {
	b := make([]byte, 4)
	for _, field := range fields {
		switch f := field.(type) {
		case byte:
			b = append(b, f)
		case int32:
			b = binary.BigEndian.AppendUint32(b, uint32(f))
		case int64:
			b = binary.BigEndian.AppendUint64(b, uint64(f))
		case string:
			b = append(binary.BigEndian.AppendUint32(b, uint32(len(f))), f...)
		case []byte:
			b = append(binary.BigEndian.AppendUint32(b, uint32(len(f))), f...)
		}
	}
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	_ = z.conn.SetDeadline(time.Now().Add(exchangeMax)) // a connection that is broken fails below
	if _, err := z.conn.Write(b); err != nil {
		return nil, err
	}
	if _, err := io.ReadFull(z.conn, b[:4]); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(b)
	if size > messageBytesMax {
		return nil, errors.New("it does not speak ZooKeeper's protocol")
	}
	reply := make([]byte, size)
	_, err := io.ReadFull(z.conn, reply)
	return reply, err
}
