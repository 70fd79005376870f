// Package seccomp finds out whether a system call would kill the process.
//
// A seccomp filter may answer a call with an error, or kill the caller, as systemd's SystemCallFilter does by default. A
// filter that was written for Redis knows nothing of the calls that kvorum makes only to be faster. A process cannot read
// its filter, so a child process makes the call first.
//
// Any goroutine may use the package. It exists on Linux only, and must not decide what is done without a call.
package seccomp
