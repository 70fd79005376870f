package sentinelcmd

import (
	"slices"

	"kvorum/base/ascii"
	"kvorum/base/glob"
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/resp"
	"kvorum/rules/sentinel"
)

func monitor(c *command.Ctx) {
	words := texts(c.Args[2:])
	quorum, ok := num.ParseInt64(c.Args[5])
	if !ok {
		c.Err("-ERR Invalid quorum")
		return
	}
	port, ok := num.ParseInt64(c.Args[4])
	if !ok {
		c.Err("-ERR Invalid port")
		return
	}
	change(c, func(m *sentinel.Machine, nowMs int64) error {
		return m.Monitor(nowMs, words[0], words[1], port, quorum)
	}, (*resp.Writer).OK)
}

func remove(c *command.Ctx) {
	name := string(c.Args[2])
	change(c, func(m *sentinel.Machine, nowMs int64) error { return m.Remove(nowMs, name) }, (*resp.Writer).OK)
}

func set(c *command.Ctx) {
	words := texts(c.Args[2:])
	change(c, func(m *sentinel.Machine, nowMs int64) error { return m.Set(nowMs, words[0], words[1:]) }, (*resp.Writer).OK)
}

func flushconfig(c *command.Ctx) {
	change(c, func(m *sentinel.Machine, _ int64) error { m.SaveAgain(); return nil }, (*resp.Writer).OK)
}

func reset(c *command.Ctx) {
	pattern, count := string(c.Args[2]), 0
	change(c, func(m *sentinel.Machine, nowMs int64) error { count = m.Reset(nowMs, pattern); return nil },
		func(w *resp.Writer) { w.Int(int64(count)) })
}

func failover(c *command.Ctx) {
	name, begin := string(c.Args[2]), (*sentinel.Machine).Failover
	if len(c.Args) > 3 {
		if !c.Is(3, "coordinated") {
			c.Err(c.Spec.ErrArity())
			return
		}
		begin = (*sentinel.Machine).CoordinatedFailover
	}
	change(c, func(m *sentinel.Machine, nowMs int64) error { return begin(m, nowMs, name) }, (*resp.Writer).OK)
}

// isMasterDown answers another Sentinel. A vote is on disk before the other learns of it.
func isMasterDown(c *command.Ctx) {
	port, ok := c.Int(3)
	if !ok {
		return
	}
	epoch, ok := c.Int(4)
	if !ok {
		return
	}
	words := texts(c.Args[2:])
	host, runID := words[0], words[3]
	var answer vote
	ask := func(m *sentinel.Machine, nowMs int64) {
		answer.down, answer.leader, answer.epoch = m.Vote(nowMs, host, int(port), uint64(epoch), runID)
	}
	sentinels := c.Host.Sentinel
	if runID == "*" {
		sentinels.Apply(ask)
		answer.reply(c.W)
		return
	}
	c.Sess.Task = func(w *resp.Writer) {
		if sentinels.Change(ask) != nil {
			answer.leader, answer.epoch = "*", 0 // after a restart nobody would know of the vote
		}
		answer.reply(w)
	}
}

// vote is the answer to another Sentinel.
type vote struct {
	down   bool
	leader string
	epoch  uint64
}

func (v *vote) reply(w *resp.Writer) {
	w.Array(3)
	if v.down {
		w.Int(1)
	} else {
		w.Int(0)
	}
	w.BulkString(v.leader)
	w.Int(int64(v.epoch))
}

func simulateFailure(c *command.Ctx) {
	names := texts(c.Args[2:])
	if slices.ContainsFunc(names, func(name string) bool { return ascii.EqualFold(name, "help") }) {
		c.W.Array(2)
		c.W.BulkString("crash-after-election")
		c.W.BulkString("crash-after-promotion")
		return
	}
	var err error
	c.Host.Sentinel.Apply(func(m *sentinel.Machine, _ int64) { err = m.SimulateFailure(names) })
	replyOK(c, err)
}

func debug(c *command.Ctx) {
	if len(c.Args) == 2 {
		read(c, func(m *sentinel.Machine, _ int64) { fieldMap(c.W, m.Timings()) })
		return
	}
	words := texts(c.Args[2:])
	var err error
	c.Host.Sentinel.Apply(func(m *sentinel.Machine, nowMs int64) { err = m.Debug(nowMs, words) })
	replyOK(c, err)
}

func replyOK(c *command.Ctx, err error) {
	if err != nil {
		c.Err("-" + err.Error())
		return
	}
	c.W.OK()
}

func config(c *command.Ctx) {
	switch {
	case c.Is(2, "set") && len(c.Args) >= 5:
		configSet(c)
	case c.Is(2, "get"):
		configGet(c)
	default:
		c.Err("-ERR Only SENTINEL CONFIG GET <param> [<param> <param> ...]/ SET <param> <value> [<param> <value> ...] are supported.")
	}
}

func configSet(c *command.Ctx) {
	words := texts(c.Args[3:])
	if err := sentinel.CheckConfig(words); err != nil {
		c.Err("-" + err.Error())
		return
	}
	for i := 0; i < len(words); i += 2 {
		if !ascii.EqualFold(words[i], sentinel.OptionLogLevel) {
			continue
		}
		if err := c.Host.Config.ConfigSet([][2]string{{sentinel.OptionLogLevel, words[i+1]}}, c.Sess); err != nil {
			c.Err("-" + err.Error())
			return
		}
	}
	change(c, func(m *sentinel.Machine, nowMs int64) error { m.SetConfig(nowMs, words); return nil }, (*resp.Writer).OK)
}

func configGet(c *command.Ctx) {
	var all, found []sentinel.Field
	read(c, func(m *sentinel.Machine, _ int64) { all = m.Config() })
	for _, pair := range c.Host.Config.ConfigGet([]string{sentinel.OptionLogLevel}) {
		all = append(all, sentinel.Field{Name: pair.Name, Value: pair.Text})
	}
	for _, pattern := range c.Args[3:] {
		for i := range all {
			if all[i].Name != "" && glob.MatchFold(pattern, []byte(all[i].Name)) {
				found = append(found, all[i])
				all[i].Name = "" // shown once
			}
		}
	}
	fieldMap(c.W, found)
}
