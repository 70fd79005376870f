// Package memcache knows as much of memcached's text protocol as a proxy needs: where a request ends and which keys it names, where
// a reply ends, and how the replies of several servers become one.
//
//	set KEY FLAGS EXPIRY SIZE [noreply]\r\nDATA\r\n    STORED\r\n
//	get KEY KEY\r\n                                    VALUE KEY FLAGS SIZE\r\nDATA\r\n for each key that exists, then END\r\n
//
// Many clients share a connection to a server, and only the order of the replies says whose they are. Hence:
//
//  1. A server answers each request that [Parser] lets pass with exactly one reply. The word noreply is taken out, since a server may
//     send an error in spite of it. A line that a server would refuse before it has read the data does not pass, since the server would
//     take the data for requests.
//  2. The data of a refused request are never taken for requests.
//  3. A reply that its command cannot have is an error of [Cutter], and reaches no client.
//
// The package must not know sockets, the time, or which server has a key.
package memcache
