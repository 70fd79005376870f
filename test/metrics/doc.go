// Package metrics tests metrics-port beside the programs that it is made for. One deployment has every kind of program.
//
// The Prometheus exporter for Redis looks at each server, and metrics-port must have all that it gives. With KVORUM_PROMETHEUS=1
// (`make metrics`) a real Prometheus reads the deployment, and the board and the alerts of contrib are tried with it.
package metrics
