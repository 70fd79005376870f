package dialect

import (
	"bytes"

	"kvorum/proxy/memcache"
	"kvorum/proxy/order"
	"kvorum/proxy/wire"
)

// Memcached is the dialect of a pool whose clients and servers speak memcached's text protocol. The pool has fixed servers.
var Memcached = Dialect{Protocol: &Protocol{
	NewCutter:      func() order.Cutter { return &memcache.Cutter{} },
	Error:          memcachedError,
	TooManyClients: "ERROR Too many open connections\r\n",
	Probe:          "version",
	ProbeCommand:   uint16(memcache.Version),
	ProbeReply:     "VERSION ",
}}

// memcachedError returns a result of wire.Error as a client of memcached gets it.
func memcachedError(reply []byte) []byte {
	return memcache.ServerError(string(bytes.TrimPrefix(wire.ErrorText(reply), []byte("ERR "))))
}
