package sentinelcmd

import (
	"kvorum/command"
	"kvorum/resp"
	"kvorum/rules/sentinel"
)

func masters(c *command.Ctx) {
	readSettled(c, "", func(w *resp.Writer, m *sentinel.Machine, nowMs int64) { fieldMaps(w, m.Masters(nowMs)) })
}

func master(c *command.Ctx) {
	name, known := string(c.Args[2]), false
	read(c, func(m *sentinel.Machine, _ int64) { known = m.Monitors(name) })
	if !known {
		c.Err(errNoMaster)
		return
	}
	readSettled(c, name, func(w *resp.Writer, m *sentinel.Machine, nowMs int64) {
		fields, ok := m.Master(nowMs, name)
		if !ok { // it has been removed meanwhile
			w.Err(errNoMaster)
			return
		}
		fieldMap(w, fields)
	})
}

func replicas(c *command.Ctx) { listOf(c, (*sentinel.Machine).Replicas) }

func sentinels(c *command.Ctx) { listOf(c, (*sentinel.Machine).Sentinels) }

func listOf(c *command.Ctx, list func(m *sentinel.Machine, nowMs int64, name string) ([][]sentinel.Field, bool)) {
	read(c, func(m *sentinel.Machine, nowMs int64) {
		found, ok := list(m, nowMs, string(c.Args[2]))
		if !ok {
			c.Err(errNoMaster)
			return
		}
		fieldMaps(c.W, found)
	})
}

func myID(c *command.Ctx) {
	read(c, func(m *sentinel.Machine, _ int64) { c.W.BulkString(m.ID()) })
}

func getAddress(c *command.Ctx) {
	name := string(c.Args[2])
	readSettled(c, name, func(w *resp.Writer, m *sentinel.Machine, _ int64) {
		host, port, ok := m.MasterAddress(name)
		if !ok {
			w.NullArray()
			return
		}
		w.Array(2)
		w.BulkString(host)
		w.BulkString(port)
	})
}

func ckquorum(c *command.Ctx) {
	read(c, func(m *sentinel.Machine, _ int64) {
		text, err := m.CheckQuorum(string(c.Args[2]))
		if err != nil {
			c.Err("-" + err.Error())
			return
		}
		c.W.Simple(text)
	})
}

func infoCache(c *command.Ctx) {
	read(c, func(m *sentinel.Machine, nowMs int64) {
		list := m.InfoCache(nowMs, texts(c.Args[2:]))
		c.W.Array(2 * len(list))
		for _, infos := range list {
			c.W.BulkString(infos.Name)
			c.W.Array(len(infos.Nodes))
			for _, info := range infos.Nodes {
				c.W.Array(2)
				c.W.Int(info.AgeMs)
				if info.Known {
					c.W.BulkString(info.Text)
				} else {
					c.W.Null()
				}
			}
		}
	})
}

func pendingScripts(c *command.Ctx) {
	list := c.Host.Sentinel.PendingScripts()
	c.W.Array(len(list))
	for _, s := range list {
		c.W.Map(5)
		c.W.BulkString("argv")
		c.W.Array(len(s.Args))
		for _, arg := range s.Args {
			c.W.BulkString(arg)
		}
		flags, time := "scheduled", "run-delay"
		if s.Pid != 0 {
			flags, time = "running", "run-time"
		}
		c.W.BulkString("flags")
		c.W.BulkString(flags)
		bulkInt(c.W, "pid", int64(s.Pid))
		bulkInt(c.W, time, s.TimeMs)
		bulkInt(c.W, "retry-num", int64(s.Retries))
	}
}

func bulkInt(w *resp.Writer, name string, n int64) {
	w.BulkString(name)
	w.BulkInt(n)
}

func explain(c *command.Ctx) {
	read(c, func(m *sentinel.Machine, nowMs int64) {
		lines, ok := m.Explain(nowMs, string(c.Args[2]))
		if !ok {
			c.Err(errNoMaster)
			return
		}
		c.W.Array(len(lines))
		for _, line := range lines {
			c.W.BulkString(line)
		}
	})
}
