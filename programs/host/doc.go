// Package host is kvorum init, which writes the files of a production deployment, and kvorum host, which runs them under systemd.
//
//	options ─► deployment.json ─► NAME/HOST/* ── ssh ──► /etc/kvorum/* ─► units ─► join ─► settled
//	           (init.go)          (render.go)            (install.go)              (cluster.go, sentinel.go)
//
// I1: generated files are merged, never overwritten, so what an operator or a node has changed in them stays (merge.go, pending.go).
// I2: a deployment is founded only while every host answers and none has belonged to one. An empty server never starts as the master
// of Sentinels.
// I3: the commands keep no record of their progress. After an interruption they are run again.
// I4: a host's directory has neither the CA's key, nor another host's, nor the applications' password. That password is the only
// secret in the directory for application hosts (appproxy.go).
// I5: only the nodes of hosts that --remove has named are deleted, and only when others have their data (removal.go, reshape.go).
// I6: no node joins a shard that has one on its host.
//
// Other hosts are reached only on their client ports. Nothing of this package keeps running.
package host
