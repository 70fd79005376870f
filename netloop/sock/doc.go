// Package sock reads from and writes to sockets that do not block, for event loops and, as a Conn, for goroutines. On Linux its system
// calls are raw: Go's scheduler does not learn of them, which saves a few per cent of the time of a short message.
//
// The package must not be given a socket that blocks: the garbage collector would wait for the call.
package sock
