// Package launch starts and ends the servers that bench measures: single processes, and clusters.
//
// Every process listens on loopback, has a temporary directory, and ends when its owner calls Stop, or with
// the context that it was started with.
package launch
