// Package chart tests the chart without a Kubernetes.
//
//	Helm's engine ─► objects, decoded strictly ─► Kubernetes's rules for names, numbers and references
//	                    └─► world: Helm's hooks, stateful sets, services, names ─► kubelet: pods in boxes, with their probes
//
// The world starts nothing but what the objects say: commands, variables, mounts, probes, hooks and grace periods. Every pod
// gets an address that no pod had before. It does not schedule, limit resources, or enforce network policies and budgets.
//
// BITNAMI_CHARTS names a folder with Bitnami's charts redis and redis-cluster, their dependency in place. Then the objects are
// also compared with those of these charts.
package chart
