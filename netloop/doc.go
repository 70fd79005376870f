// Package netloop runs event loops: it accepts stream connections (TCP and Unix), takes over
// outgoing ones, hands their input to a Handler in batches and writes what the handler answers. It
// knows nothing of commands or protocols.
//
//	listener ─accept─► loop 0 ─► least loaded loop: Open
//	connection made elsewhere ─Adopt─►┘
//	socket ─one read─► Serve(all unconsumed input) ─► Loop.Out ─one write─► socket
//	                      │ rest: kept on the Conn        │ rest: queued on the Conn
//	other goroutines ─Post─► loop                         └─ flushed when writable
//
// When a round serves several connections, their short replies are written together at its end
// (round.go). On Linux it then also reads from several connections at once (ring_linux.go).
// Connections that wait for the same large reply share its memory (blocks.go), also while the handler holds it
// back (held.go). Messages for many connections are written over several rounds (broadcast.go).
//
// There are two implementations, which share everything but the waiting and the system calls. On
// Linux each loop is one goroutine with one epoll set, which is edge-triggered for connections
// and level-triggered for listeners. Other systems, and builds with the tag "portable", use
// goroutines over package net; their loop is a context protected by a mutex. Both pass the same
// tests.
//
// On Linux listening sockets and connections without TLS can go to another process
// (handover_linux.go).
//
// Who may call what. Handler methods, functions given to Post, and the functions in Config that
// take a loop run "on the loop": never two at a time for one loop. Methods of Conn, and
// Loop.Each, may only be called there, for connections of the same loop. Any goroutine may call
// Conn.Loop, Loop.Post, Loop.Len, Loop.BlockBytes, Loop.Relieve and the methods of Server and Listener.
//
// Invariants.
//
//	N1  Callbacks never nest, except for the hooks Pending, Kept and Overflow: Close,
//	    Resume and Send called inside a callback take effect after the callback returned.
//	N2  Closed runs exactly once for every connection whose Open returned true,
//	    and no callback runs for this connection afterwards.
//	N3  Replies reach the socket in the order in which they were appended to
//	    Loop.Out or given to Send, Share or Release, whatever part of them had to be queued. WriteDirect
//	    is only possible while all of them are written or queued.
//	N4  A connection without unconsumed input and without queued output holds no
//	    buffer, with one exception: its loop may grant it an input buffer, up to
//	    grantsMax bytes for all connections, until TrimInput finds the client idle or
//	    another connection needs the buffer.
//	N5  Kept input is bounded: a connection is closed when what Serve did not
//	    consume, or what arrived while it was paused, exceeds Config.MaxInput. A parked
//	    connection is not read (the portable loop reads at most readAheadMax ahead).
//	N6  Memory for announced input (need) follows the bytes received: at most
//	    growFactor times as much, or bufferMin, or a granted buffer for needs of up to
//	    growLarge. A client that announces a huge value and sends nothing costs little.
//	N7  An event of a closed connection is never delivered to the next connection in
//	    the same slot: events carry the generation of their connection.
//	N8  A loop with nothing to do sleeps in the kernel.
//	N9  Linux: one round handles at most hangupsMax ended connections, acceptsMax new
//	    ones per listener, arrivalsMax from other loops, and writes flushMax bytes to one
//	    connection. The rest waits until all other connections had their turn.
//	N10 One round writes the messages of at most passConnsMax connections.
//
// TLS. The connections of a listener with ListenOptions.TLS are encrypted by crypto/tls. Bytes pass
// between a socket and its connection in few places: on Linux Conn.receive, sysWrite, sysFlush and
// sysSendFile. There an encrypted connection has a transport (tls_linux.go), which never waits, and
// other connections cost one comparison more. In the portable loop a tls.Conn takes the place of the
// socket. Rules:
//
//	T1  Serve, Loop.Out, the output queue and all limits see plain bytes only.
//	T2  Decrypted input that did not fit the reader's buffer is read in the next round, as if the
//	    socket had more: the kernel tells of it no second time.
//	T3  The rest of a record that the socket did not take goes before anything else. The plain bytes
//	    of such records, at most sealMax, have left the output queue; PendingOut still counts them.
//	T4  SendFile returns ok false: the caller reads the file and Sends.
//	T5  The handshake is done by a goroutine beside the loops (tls.go), and Open is called after it.
//	T6  Besides its buffers here, an encrypted connection has memory in crypto/tls, up to the size of
//	    its largest record so far (17 KB), which N4 and BufferBytes do not know of.
//
// The package must not parse input, look into handler state, log, or read the wall clock.
//
// Goroutines: one per loop, from Start on, one per call of Loop.Blocking that takes long, and one per
// TLS handshake in progress. The portable
// implementation adds one per listener, one per connection that reads, and one per connection with
// output pending. All end with Shutdown.
package netloop
