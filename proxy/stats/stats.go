// Package stats writes what twemproxy (nutcracker 0.5.0) sends to everybody who connects to its
// statistics port: a JSON document with the counters of all pools and servers. Programs that collect
// them from twemproxy can read it too.
//
// The text is the same byte for byte. Only characters that JSON does not allow in a name are escaped;
// twemproxy leaves them as they are.
//
// The package must not count anything itself, nor know the time.
package stats

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"

	"kvorum/proxy/place"
)

// Report is all that a document says.
type Report struct {
	Source           string // name of the host
	Version          string // version of twemproxy
	UptimeSeconds    int64
	UnixSeconds      int64 // time of the report
	TotalConnections int64 // connections of clients and servers since the start
	Connections      int64 // connections of clients and servers that are open
	Pools            []Pool
}

// Pool has the counters of a pool.
type Pool struct {
	Name              string
	ClientEOFs        int64 // connections that clients have closed
	ClientErrors      int64 // connections of clients that an error has ended
	ClientConnections int64 // now
	ServerEjects      int64 // how often a server was ejected
	ForwardErrors     int64 // requests that could not be sent to a server
	Fragments         int64 // twemproxy never counts them: its documents have 0
	Servers           []Server
}

// Server has the counters of a server.
type Server struct {
	Name            string
	EOFs            int64 // connections that the server has closed
	Errors          int64 // connections that an error has ended
	Timeouts        int64 // connections that were closed because a reply was late
	Connections     int64 // now
	EjectedAtMicros int64 // Unix time of the last ejection; 0: none
	Requests        int64
	RequestBytes    int64
	Responses       int64
	ResponseBytes   int64
	InQueue         int64 // requests that are not sent yet
	InQueueBytes    int64
	OutQueue        int64 // requests without a reply yet
	OutQueueBytes   int64
}

// Append appends the document to b. Pools and servers are sorted as in twemproxy.
func (r *Report) Append(b []byte) []byte {
	b = appendName(append(b, `{"service":"nutcracker", "source":`...), r.Source)
	b = appendName(append(b, `, "version":`...), r.Version)
	b = field(b, "uptime", r.UptimeSeconds)
	b = field(b, "timestamp", r.UnixSeconds)
	b = field(b, "total_connections", r.TotalConnections)
	b = field(b, "curr_connections", r.Connections)
	pools := slices.Clone(r.Pools)
	slices.SortFunc(pools, func(x, y Pool) int { return place.CompareNames(x.Name, y.Name) })
	for i := range pools {
		b = pools[i].append(begin(b, pools[i].Name))
	}
	return append(b, "}\n"...)
}

func (p *Pool) append(b []byte) []byte {
	b = firstField(b, "client_eof", p.ClientEOFs)
	b = field(b, "client_err", p.ClientErrors)
	b = field(b, "client_connections", p.ClientConnections)
	b = field(b, "server_ejects", p.ServerEjects)
	b = field(b, "forward_error", p.ForwardErrors)
	b = field(b, "fragments", p.Fragments)
	servers := slices.Clone(p.Servers)
	slices.SortFunc(servers, func(x, y Server) int { return place.CompareNames(x.Name, y.Name) })
	for i := range servers {
		b = servers[i].append(begin(b, servers[i].Name))
	}
	return append(b, '}')
}

func (s *Server) append(b []byte) []byte {
	b = firstField(b, "server_eof", s.EOFs)
	b = field(b, "server_err", s.Errors)
	b = field(b, "server_timedout", s.Timeouts)
	b = field(b, "server_connections", s.Connections)
	b = field(b, "server_ejected_at", s.EjectedAtMicros)
	b = field(b, "requests", s.Requests)
	b = field(b, "request_bytes", s.RequestBytes)
	b = field(b, "responses", s.Responses)
	b = field(b, "response_bytes", s.ResponseBytes)
	b = field(b, "in_queue", s.InQueue)
	b = field(b, "in_queue_bytes", s.InQueueBytes)
	b = field(b, "out_queue", s.OutQueue)
	b = field(b, "out_queue_bytes", s.OutQueueBytes)
	return append(b, '}')
}

// begin opens the object of a pool or a server. Twemproxy writes no space between two objects.
func begin(b []byte, name string) []byte {
	b = append(b, ',')
	if b[len(b)-2] != '}' {
		b = append(b, ' ')
	}
	return append(appendName(b, name), ": {"...)
}

func field(b []byte, name string, n int64) []byte {
	return firstField(append(b, ", "...), name, n)
}

func firstField(b []byte, name string, n int64) []byte {
	b = append(append(b, '"'), name...)
	return strconv.AppendInt(append(b, `":`...), n, 10)
}

func appendName(b []byte, name string) []byte {
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	_ = e.Encode(name) // a string has no errors
	return append(b, bytes.TrimSuffix(text.Bytes(), []byte("\n"))...)
}
