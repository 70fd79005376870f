// Package hosts tests the programs on machines with limits: few file descriptors, little address space, a seccomp filter, and
// files that are far too large. docs/ops/limits.md says what holds. It also starts the server as the entry point of a container.
package hosts
