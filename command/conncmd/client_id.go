package conncmd

import (
	"kvorum/command"
)

var clientIDSpec = &command.Spec{
	Name: "id", Since: "5.0.0", Group: "connection", Complexity: "O(1)",
	Summary: "Reports the connection's ID, which is never reused.",
	Arity:   2, Flags: command.NoScript | command.Loading | command.Stale, Categories: command.CatConnection,
	Handler: clientID,
}

func clientID(c *command.Ctx) { c.W.Int(int64(c.Sess.ID)) }
