// Package chart tests the templates of the charts. It needs Helm 4 in PATH, but no Kubernetes, no image and no root; package release runs the pods.
//
//	helm install --dry-run ─► objects, decoded strictly ─► Kubernetes's rules for names, numbers and references
//
// BITNAMI_CHARTS names a directory with Bitnami's charts redis and redis-cluster, their dependency in place. Then the objects are
// also compared with those of these charts.
package chart
