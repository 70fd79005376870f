//go:build linux

package main

import (
	"fmt"
	"net"
	"strings"
	"time"

	"kvorum/netloop"
	"kvorum/resp"
)

// fleet plays masters and replicas. All listen on one port; the address tells them apart.
type fleet struct {
	masters, replicas int
	infoSize          int
	port              int

	limits      resp.Limits
	subscribers map[string][]*netloop.Conn // connections that wait for messages, by address of the server
}

// host returns the IP address of a server: the master of a group if member is 0, else a replica.
func (f *fleet) host(group, member int) string {
	return fmt.Sprintf("127.%d.%d.%d", 1+member, group>>8, group&255)
}

// start opens the port.
func (f *fleet) start() (*netloop.Server, error) {
	f.subscribers = make(map[string][]*netloop.Conn)
	f.limits = resp.DefaultLimits()
	server, err := netloop.New(netloop.Config{Loops: 1}, f)
	if err != nil {
		return nil, err
	}
	ln, err := server.Listen("tcp", "0.0.0.0:0", 4096)
	if err != nil {
		return nil, err
	}
	if _, err := fmt.Sscanf(ln.Addr(), "0.0.0.0:%d", &f.port); err != nil {
		return nil, err
	}
	server.Start()
	return server, nil
}

// player is a connection to one of the servers.
type player struct {
	ip            string
	group, member int
	parser        resp.Parser
	request       resp.Request
}

// Open finds out which server the connection is for.
func (f *fleet) Open(_ *netloop.Loop, c *netloop.Conn) bool {
	ip, _, err := net.SplitHostPort(c.LocalAddr())
	p := &player{ip: ip}
	var high, low int
	if _, scanErr := fmt.Sscanf(ip, "127.%d.%d.%d", &p.member, &high, &low); err != nil || scanErr != nil {
		return false
	}
	p.member, p.group = p.member-1, high<<8|low
	c.Data = p
	return true
}

// Serve answers requests.
func (f *fleet) Serve(l *netloop.Loop, c *netloop.Conn, in []byte) (consumed, need int) {
	p := c.Data.(*player)
	for consumed < len(in) {
		n, ok, need, err := p.parser.Next(in[consumed:], &p.request, &f.limits)
		if err != nil {
			c.Close()
			return len(in), 0
		}
		if !ok {
			return consumed + n, need
		}
		consumed += n
		if len(p.request.Args) > 0 {
			f.answer(l, c, p, p.request.Args)
		}
	}
	return consumed, 0
}

// answer answers one request.
func (f *fleet) answer(l *netloop.Loop, c *netloop.Conn, p *player, args [][]byte) {
	switch strings.ToUpper(string(args[0])) {
	case "PING":
		l.Out = append(l.Out, "+PONG\r\n"...)
	case "INFO":
		text := f.info(p)
		l.Out = append(fmt.Appendf(l.Out, "$%d\r\n", len(text)), text...)
		l.Out = append(l.Out, "\r\n"...)
	case "PUBLISH":
		message := resp.AppendCommand(nil, []byte("message"), args[1], args[2])
		for _, to := range f.subscribers[p.ip] {
			to.Send(message)
		}
		l.Out = fmt.Appendf(l.Out, ":%d\r\n", len(f.subscribers[p.ip]))
	case "SUBSCRIBE":
		f.subscribers[p.ip] = append(f.subscribers[p.ip], c)
		l.Out = append(l.Out, "*3\r\n$9\r\nsubscribe\r\n"...)
		l.Out = fmt.Appendf(l.Out, "$%d\r\n%s\r\n:1\r\n", len(args[1]), args[1])
	default:
		l.Out = append(l.Out, "+OK\r\n"...)
	}
}

// info returns the reply to INFO: the lines that a Sentinel reads, among others.
func (f *fleet) info(p *player) []byte {
	b := fmt.Appendf(nil, "# Server\r\nredis_version:7.0.15\r\nrun_id:%040x\r\ntcp_port:%d\r\n", p.group*100+p.member+1, f.port)
	half := f.infoSize/2 - len(b)
	for len(b) < half {
		b = append(b, "some_field_of_no_interest:1234567\r\n"...)
	}
	b = append(b, "# Replication\r\n"...)
	if p.member == 0 {
		b = fmt.Appendf(b, "role:master\r\nconnected_slaves:%d\r\n", f.replicas)
		for i := range f.replicas {
			b = fmt.Appendf(b, "slave%d:ip=%s,port=%d,state=online,offset=1000,lag=0\r\n", i, f.host(p.group, i+1), f.port)
		}
	} else {
		b = fmt.Appendf(b, "role:slave\r\nmaster_host:%s\r\nmaster_port:%d\r\nmaster_link_status:up\r\n"+
			"master_last_io_seconds_ago:0\r\nmaster_sync_in_progress:0\r\nslave_repl_offset:1000\r\nslave_priority:100\r\n"+
			"slave_read_only:1\r\nreplica_announced:1\r\nconnected_slaves:0\r\n", f.host(p.group, 0), f.port)
	}
	b = append(b, "master_repl_offset:1000\r\n"...)
	for len(b) < f.infoSize {
		b = append(b, "another_field_of_no_interest:1234567\r\n"...)
	}
	return b
}

// Closed forgets a subscriber.
func (f *fleet) Closed(_ *netloop.Loop, c *netloop.Conn) {
	p := c.Data.(*player)
	left := f.subscribers[p.ip][:0]
	for _, other := range f.subscribers[p.ip] {
		if other != c {
			left = append(left, other)
		}
	}
	f.subscribers[p.ip] = left
}

// Tick has nothing to do.
func (f *fleet) Tick(*netloop.Loop, int64) time.Duration { return -1 }
