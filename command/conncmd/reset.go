package conncmd

import (
	"kvorum/command"
)

var resetSpec = &command.Spec{
	Name: "reset", Since: "6.2.0", Group: "connection", Complexity: "O(1)",
	Summary: "Brings the connection back to the state of a new one.",
	Arity:   1, Flags: command.NoScript | command.Loading | command.Stale | command.Fast | command.NoAuth | command.AllowBusy, Categories: command.CatConnection,
	AtOnce:          true,
	WhileSubscribed: true,
	Handler:         reset,
}

func reset(c *command.Ctx) {
	s := c.Sess
	leaveMonitor(c)
	c.Discard()
	untrack(c)
	s.DB = c.KS.DB(0)
	if s.Sub != nil {
		c.Bus.Drop(s.Sub)
		s.Flags &^= command.Subscribed
		s.Track.SetSubscribed(false)
		c.W.Raw(s.TakePushes())
	}
	speak(c, 2)
	s.Name = "" // CLIENT SETINFO described the library, which stays the same
	s.SetUser(c.Users.Default())
	s.Flags &^= command.NoEvict | command.NoTouch | command.ImportSource | command.Authenticated | command.ReplyOff | command.ReplySkipNext
	if c.Users.Open() {
		s.Flags |= command.Authenticated
	}
	s.Flags |= command.RecheckMemory // clients that are not authenticated may only send small requests
	c.W.Simple("RESET")
}

// leaveMonitor ends MONITOR for the session. Commands that it was told of before are sent in front
// of the reply.
func leaveMonitor(c *command.Ctx) {
	if c.Sess.Flags&command.Monitor != 0 {
		c.Sess.Flags &^= command.Monitor
		c.W.Raw(c.Host.Clients.StopMonitor(c.Sess))
	}
}
