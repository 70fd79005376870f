// Package topology tests that client/topology follows real Sentinels, clusters and replicas: kvorum and the server that it is
// compared with. Servers that are behind, hang or belong elsewhere are played by the tests in client/topology.
package topology
