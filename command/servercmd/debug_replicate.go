package servercmd

import "kvorum/command"

// debugReplicate feeds arbitrary words to replicas, as if they were a command; the AOF does not get
// them. On a replica it feeds nothing: its stream is its master's.
func debugReplicate(c *command.Ctx) {
	if c.Feed != nil {
		c.Feed.AppendControl(c.DB.Index(), c.Args[2:]...)
	}
	c.W.OK()
}
