// Package container is the entry point of the container image. It starts a server from the arguments, variables and directories
// of the official images of Redis and Valkey, and of Bitnami's.
//
//	Main ─► which command? ─► data directory ─► user ─► Starter ─► Setup: lines for what the configuration leaves open
//	redis-server, started directly ─► Serve ──────────────┘
//
// C1: a variable or a default never overrides a directive of a file or of the command line. C2: Bitnami's variables count only
// if the command is not redis-server, because the official images ignore them. C3: no password enters the command line.
//
// The package must not know Kubernetes: that is the job of package pod.
package container
