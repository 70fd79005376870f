package clustercmd

import (
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/resp"
	"kvorum/rules/cluster"
)

func site(c *command.Ctx) {
	switch bare := len(c.Args) == 3; {
	case bare && c.Is(2, "nodes"):
		read(c, func(m *cluster.Machine, _ int64, _ cluster.ServerView) { c.W.Verbatim("txt", string(m.SiteLines())) })
	case bare && c.Is(2, "standby"):
		changeSite(c, (*cluster.Machine).Standby)
	case bare && c.Is(2, "active"):
		changeSite(c, (*cluster.Machine).Activate)
	case bare && c.Is(2, "takeover"):
		changeSite(c, (*cluster.Machine).TakeOverShard)
	case bare && c.Is(2, "skipwait"):
		changeSite(c, (*cluster.Machine).SkipWait)
	case bare && c.Is(2, "reset"):
		resetFenced(c)
	case len(c.Args) == 4 && c.Is(2, "promote"):
		generation, ok := num.ParseInt64(c.Args[3])
		if !ok || generation < 1 || generation > cluster.GenerationMax {
			c.Err("-ERR generation is not an integer or out of range")
			return
		}
		changeSite(c, func(m *cluster.Machine) error { return m.Promote(uint32(generation)) })
	default:
		c.Err(command.ErrSyntax)
	}
}

func changeSite(c *command.Ctx, fn func(m *cluster.Machine) error) {
	host := c.Host.Cluster
	c.Sess.Task = func(w *resp.Writer) {
		if err := host.ChangeSite(fn); err != nil {
			w.Err("-ERR " + err.Error())
			return
		}
		w.OK()
	}
}

func resetFenced(c *command.Ctx) {
	host := c.Host.Cluster
	c.Sess.Task = func(w *resp.Writer) {
		switch path, err := host.ResetFenced(); {
		case err != nil:
			w.Err("-ERR " + err.Error())
		case path == "":
			w.Null()
		default:
			w.BulkString(path)
		}
	}
}

// unlessFenced keeps the outdated slot map of a fenced node from clients, so that they ask another seed.
func unlessFenced(next command.Handler) command.Handler {
	return func(c *command.Ctx) {
		if c.Host.Cluster.View().Fenced {
			c.Err(command.ErrFenced)
			return
		}
		next(c)
	}
}
