package servercmd

import (
	"kvorum/command"
)

// debugReplyBuffer says how the sizes of reply buffers in CLIENT LIST follow the replies.
func debugReplyBuffer(c *command.Ctx) {
	switch {
	case c.Is(2, "resizing"):
		c.Host.Clients.FixReplyCapacities(leadingInt(c.Args[3]) == 0)
	case c.Is(2, "peak-reset-time"):
		ms, ok := int64(0), true
		switch {
		case c.Is(3, "never"):
			ms = -1
		case c.Is(3, "reset"):
			ms = command.ReplyPeakMs
		default:
			ms, ok = c.Int(3)
		}
		if !ok {
			return
		}
		c.Host.Clients.KeepReplyPeaks(ms)
	default:
		command.UnknownForm(c)
		return
	}
	c.W.OK()
}
