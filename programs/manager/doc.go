// Package manager is the program kvorum cluster: it turns a command line into an operation of package admin. Its commands and
// options are those of redis-cli --cluster, so that scripts go on working.
package manager
