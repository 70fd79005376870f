// Package site tests a cluster that spans two sites, with real processes in network namespaces.
//
//	app ──── east        app has the client libraries, the proxy and the backup
//	  ╲       │ 50 ms    east is active at first
//	   ╰──── west
//
// Without flags only the asynchronous drill runs, and asserts no speed. make sites adds -all for the rest, and -figures, which
// measures at 5,000 writes/s and checks the limits.
package site
