// Package drive sends requests to servers as fast as it can, up to a limit, or at a fixed rate, and
// measures how long the replies take. It takes little of the processors that it may share with the server.
//
//	Mix of Templates ─► Run ─► worker per thread ─┬─► link ─► server
//	                     │                        └─► link ─► server
//	                     └─► Result: histogram of durations, requests per second
//
// A worker locks its thread and works with sockets and epoll itself (poll elsewhere than on Linux),
// so that Go's scheduler is not in the way. Replies are counted, not kept.
//
// I1: a run sends exactly as many requests as it was asked for, unless it fails or somebody ends it. I2: with a
// fixed rate and no Run.Beat a duration begins when the request was due, not when it was sent, so that a server that
// stalls shows all requests that had to wait.
//
// The package must not print, and must not know options.
package drive
