// Package release tests the life of a release with Helm 3 and 4, in the real Kubernetes of package node.
//
//	world: one namespace, one release ─► helm, kubectl, deleted pods ─► ledger: a client that counts acknowledged writes
//
// Besides its own checks, every scenario fails if a container of kvorum exits unasked, is killed by a probe, outlasts its
// grace period, or has a preStop hook that fails.
//
// BITNAMI_CHARTS names a directory with Bitnami's chart redis, its dependency in place. Then the upgrades of a single master begin
// with that chart, on Debian's Redis. Otherwise they begin with a chart that resembles it.
//
// KVORUM_EARLIER_TREE names a checkout of an earlier release of kvorum, in which "make image RELEASE=earlier" has run. Then
// upgrades from its chart and image are tested, too.
package release
