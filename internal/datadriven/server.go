package datadriven

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"strconv"
	"strings"
	"time"

	"kvorum/base/nodeinfo"
)

// replyTimeout is how long one reply of a server may take.
const replyTimeout = 10 * time.Second

// server is a target that is a running server. It has one connection for each name in the script,
// and one to prepare and restore the server's state.
type server struct {
	network, addr string
	name          string // "redis", "valkey", "kvorum"
	own           string // version of the server itself
	redisVersion  string // version of Redis that the server is compatible with
	watches       bool   // the server is a Sentinel
	admin         *scriptConn
	links         map[string]*scriptConn
	config        map[string]string // configuration before the script
}

// scriptConn is a connection on which requests of a script are sent.
type scriptConn struct {
	c   net.Conn
	buf []byte // bytes that were received and not used yet
}

// dialServer connects to a server and prepares it: without data, scripts and other clients of
// this test.
func dialServer(addr string) (*server, error) {
	s := &server{network: Network(addr), addr: addr, links: map[string]*scriptConn{}}
	var err error
	if s.admin, err = s.dial(); err != nil {
		return nil, fmt.Errorf("datadriven: no server at %s: %w", addr, err)
	}
	if err := s.prepare(); err != nil {
		return nil, errors.Join(fmt.Errorf("datadriven: preparing %s: %w", addr, err), s.admin.c.Close())
	}
	return s, nil
}

func (s *server) dial() (*scriptConn, error) {
	c, err := net.DialTimeout(s.network, s.addr, replyTimeout)
	if err != nil {
		return nil, err
	}
	return &scriptConn{c: c}, nil
}

func (s *server) prepare() error {
	info, err := s.admin.call("INFO", "server")
	if err != nil {
		return err
	}
	s.identify(string(info.payload))
	if err := s.awaitAlone(); err != nil {
		return err
	}
	if s.watches {
		return s.forgetMasters()
	}
	// A small server may not have scripts and functions: an error reply is accepted.
	for _, words := range [][]string{{"FLUSHALL"}, {"SCRIPT", "FLUSH"}, {"FUNCTION", "FLUSH"}} {
		n, err := s.admin.call(words...)
		if err != nil {
			return err
		}
		if words[0] == "FLUSHALL" && string(n.head) != "+OK" {
			return fmt.Errorf("FLUSHALL: %s", n.head)
		}
	}
	s.config, err = s.readConfig()
	return err
}

// forgetMasters makes a Sentinel as empty as a new one, except for its settings.
func (s *server) forgetMasters() error {
	role, err := s.admin.call("ROLE")
	if err != nil || len(role.kids) != 2 {
		return fmt.Errorf("ROLE: %s (%v)", role.head, err)
	}
	for _, name := range role.kids[1].kids {
		if n, err := s.admin.call("SENTINEL", "REMOVE", string(name.payload)); err != nil || string(n.head) != "+OK" {
			return fmt.Errorf("SENTINEL REMOVE %s: %s (%v)", name.payload, n.head, err)
		}
	}
	return nil
}

// identify reads the name, the version and the kind of the server from INFO.
func (s *server) identify(info string) {
	fields := maps.Collect(nodeinfo.Fields(info))
	s.redisVersion, s.watches = fields["redis_version"], fields["redis_mode"] == "sentinel" || fields["server_mode"] == "sentinel"
	s.name, s.own = "redis", s.redisVersion
	for _, name := range []string{"valkey", "kvorum"} {
		if v := fields[name+"_version"]; v != "" {
			s.name, s.own = name, v
		}
	}
}

// version returns the text for a script's header.
func (s *server) version() string { return s.name + " " + s.own }

// awaitAlone waits until the server has noticed that the connections of the previous script are
// closed.
func (s *server) awaitAlone() error {
	deadline := time.Now().Add(replyTimeout)
	for {
		n, err := s.admin.call("CLIENT", "LIST")
		if err != nil {
			return err
		}
		if !n.hasBody || strings.Count(string(n.payload), "\n") <= 1 {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("other clients stay connected:\n%s", n.payload)
		}
		time.Sleep(pollEvery)
	}
}

// readConfig returns the whole configuration; it is empty if the server has no CONFIG.
func (s *server) readConfig() (map[string]string, error) {
	n, err := s.admin.call("CONFIG", "GET", "*")
	if err != nil {
		return nil, err
	}
	out := map[string]string{}
	for i := 0; i+1 < len(n.kids); i += 2 {
		out[string(n.kids[i].payload)] = string(n.kids[i+1].payload)
	}
	return out, nil
}

// close closes the script's connections and restores the configuration.
func (s *server) close() error {
	var errs []error
	for name, l := range s.links {
		if len(l.buf) > 0 {
			errs = append(errs, fmt.Errorf("datadriven: connection %q has unread replies: %s", name, escape(l.buf)))
		}
		errs = append(errs, l.c.Close())
	}
	now, err := s.readConfig()
	if err != nil {
		return errors.Join(append(errs, err, s.admin.c.Close())...)
	}
	for name, old := range s.config {
		if now[name] == old {
			continue
		}
		if n, err := s.admin.call("CONFIG", "SET", name, old); err != nil || string(n.head) != "+OK" {
			errs = append(errs, fmt.Errorf("datadriven: restoring %s: %s (%v)", name, n.head, err))
		}
	}
	return errors.Join(append(errs, s.admin.c.Close())...)
}

// do implements target.
func (s *server) do(conn string, proto int, args [][]byte, replies int) ([]byte, error) {
	l := s.links[conn]
	if l == nil {
		var err error
		if l, err = s.dial(); err != nil {
			return nil, err
		}
		s.links[conn] = l
		if proto == 3 {
			if n, err := l.call("HELLO", "3"); err != nil || n.head[0] != '%' {
				return nil, fmt.Errorf("HELLO 3: %s (%v)", n.head, err)
			}
		}
	}
	if args != nil {
		if err := l.send(args); err != nil {
			return nil, err
		}
	}
	return l.take(replies)
}

// send sends one command as a multibulk request.
func (l *scriptConn) send(args [][]byte) error {
	out := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, a := range args {
		out = fmt.Appendf(out, "$%d\r\n", len(a))
		out = append(append(out, a...), "\r\n"...)
	}
	if err := l.c.SetDeadline(time.Now().Add(replyTimeout)); err != nil {
		return err
	}
	_, err := l.c.Write(out)
	return err
}

// take waits for the next replies and returns their bytes.
func (l *scriptConn) take(replies int) ([]byte, error) {
	if err := l.c.SetDeadline(time.Now().Add(replyTimeout)); err != nil {
		return nil, err
	}
	end := 0
	for replies > 0 {
		_, rest, err := decode(l.buf[end:])
		if err == nil {
			end = len(l.buf) - len(rest)
			replies--
			continue
		}
		if !errors.Is(err, errIncomplete) {
			return nil, err
		}
		chunk := make([]byte, 64<<10)
		n, err := l.c.Read(chunk)
		l.buf = append(l.buf, chunk[:n]...)
		if n == 0 && err != nil {
			return nil, fmt.Errorf("waiting for a reply after %s: %w", escape(l.buf), err)
		}
	}
	out := l.buf[:end:end]
	l.buf = l.buf[end:]
	return out, nil
}

// call sends a command and decodes its reply.
func (l *scriptConn) call(words ...string) (node, error) {
	args := make([][]byte, len(words))
	for i, w := range words {
		args[i] = []byte(w)
	}
	if err := l.send(args); err != nil {
		return node{}, err
	}
	raw, err := l.take(1)
	if err != nil {
		return node{}, err
	}
	n, _, err := decode(raw)
	return n, err
}

// older reports whether the version have is lower than need. Without a need the result is false.
func older(have, need string) bool {
	if need == "" {
		return false
	}
	h, n := strings.Split(have, "."), strings.Split(need, ".")
	for i := range n {
		if i >= len(h) {
			return true
		}
		a, errA := strconv.Atoi(h[i])
		b, errB := strconv.Atoi(n[i])
		if errA != nil || errB != nil {
			return true // a version that cannot be parsed counts as older
		}
		if a != b {
			return a < b
		}
	}
	return false
}
