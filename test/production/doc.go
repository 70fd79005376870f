// Package production runs docs/ops/production.md on the hosts of tools/hosts.sh, which have the package and a real systemd, while
// go-redis and ioredis write. Only make hosts-test runs it; the tests of programs/host need no systemd.
//
// Tests only; no package of the program may import it.
package production
