// Package all is the one list of the families of commands: the server, tests and tools that want
// every command build their table from it. A family that is not in this list does not exist. If two
// families have a command of the same name, building the table fails.
package all

import (
	"kvorum/command"
	"kvorum/command/aclcmd"
	"kvorum/command/bitcmd"
	"kvorum/command/clustercmd"
	"kvorum/command/conncmd"
	"kvorum/command/geocmd"
	"kvorum/command/hashcmd"
	"kvorum/command/hllcmd"
	"kvorum/command/jsoncmd"
	"kvorum/command/keycmd"
	"kvorum/command/listcmd"
	"kvorum/command/pubsubcmd"
	"kvorum/command/replcmd"
	"kvorum/command/scriptcmd"
	"kvorum/command/servercmd"
	"kvorum/command/setcmd"
	"kvorum/command/sharedcmd"
	"kvorum/command/sketchcmd"
	"kvorum/command/strcmd"
	"kvorum/command/streamcmd"
	"kvorum/command/txncmd"
	"kvorum/command/zsetcmd"
)

// Families returns the rows of all families; each call returns the same rows.
func Families() [][]*command.Spec {
	return [][]*command.Spec{
		strcmd.Specs(),
		bitcmd.Specs(),
		hllcmd.Specs(),
		keycmd.Specs(),
		conncmd.Specs(),
		servercmd.Specs(),
		hashcmd.Specs(),
		setcmd.Specs(),
		streamcmd.Specs(),
		txncmd.Specs(),
		listcmd.Specs(),
		zsetcmd.Specs(),
		geocmd.Specs(),
		jsoncmd.Specs(),
		pubsubcmd.Specs(),
		replcmd.Specs(),
		clustercmd.Specs(),
		scriptcmd.Specs(),
		aclcmd.Specs(),
		sharedcmd.Specs(),
		sketchcmd.Specs(),
	}
}
