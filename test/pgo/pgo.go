// Package pgo lets runs of `go test` share their compiled packages with each other and with `make build`.
//
// The go command applies -pgo to the packages on its command line and to their imports, but not to what only their tests import.
// Each list of packages would therefore compile another variant of the program, and of much of the standard library. The Makefile
// and internal/testlist add this package to their lists. It has no tests, so that it takes any test flag.
package pgo

import (
	_ "go/importer"

	_ "github.com/redis/go-redis/v9"

	_ "kvorum/engine/enginetest"
	_ "kvorum/internal/datadriven"
	_ "kvorum/kvorumtest"
	_ "kvorum/programs/backup"
	_ "kvorum/programs/check"
	_ "kvorum/programs/cli"
	_ "kvorum/programs/dashboard"
	_ "kvorum/programs/kube/container"
	_ "kvorum/programs/kube/health"
	_ "kvorum/programs/kube/pod"
	_ "kvorum/programs/loadgen"
	_ "kvorum/programs/manager"
	_ "kvorum/programs/proxy"
	_ "kvorum/programs/restore"
	_ "kvorum/programs/shared"
	_ "kvorum/programs/up"
	_ "kvorum/server/servertest"
	_ "kvorum/test/cluster"
	_ "kvorum/test/sentineltest"
	_ "kvorum/test/talk"
)
