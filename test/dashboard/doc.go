// Package dashboard tests kvorum dashboard as a process, before real servers of kvorum and of Redis.
//
// The tests that speak HTTP are part of make test-all. Those whose names begin with TestBrowser drive Debian's chromium through
// its debugging protocol, and run only with KVORUM_BROWSER=1, which make dashboard sets. They leave screenshots of the page in
// the directory that KVORUM_PICTURES names. Everything listens on loopback, and the browser resolves no names.
package dashboard
