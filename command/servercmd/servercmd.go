// Package servercmd is the family of server commands: facts about the server and its commands, its
// configuration, commands on whole databases, and tools for tests.
//
// Rows that concern all data are exclusive: no other command runs meanwhile. Commands that take long, or that must
// stop the world for a moment, go on in a Task, off the loop. The server itself is reached only
// through command.Host.
package servercmd

import "kvorum/command"

// Specs returns the rows of the family.
func Specs() []*command.Spec {
	return []*command.Spec{
		bgrewriteaofSpec, bgsaveSpec, saveSpec, commandSpec, commandlogSpec, configSpec, dbsizeSpec, debugSpec, flushallSpec, flushdbSpec, hotkeysSpec, infoSpec, lastsaveSpec, latencySpec,
		lolwutSpec, memorySpec, moduleSpec, monitorSpec, roleSpec, shutdownSpec, slowlogSpec, swapdbSpec, timeSpec,
	}
}
