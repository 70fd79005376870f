package listcmd

import (
	"kvorum/command"
	"kvorum/data/object/list"
)

var (
	lpushSpec  = pushRow("lpush", "1.0.0", "2.4.0", "Puts elements in before the first of a list, one after the other.", lpush)
	rpushSpec  = pushRow("rpush", "1.0.0", "2.4.0", "Appends elements to a list.", rpush)
	lpushxSpec = pushRow("lpushx", "2.2.0", "4.0.0", "Does as LPUSH if there is a list already.", lpushx)
	rpushxSpec = pushRow("rpushx", "2.2.0", "4.0.0", "Does as RPUSH if there is a list already.", rpushx)
)

// pushRow makes the row of a command that adds elements at an end of a list. manySince is the
// version that began to take several elements.
func pushRow(name, since, manySince, summary string, handler command.Handler) *command.Spec {
	return &command.Spec{
		Name: name, Since: since, Group: "list", Complexity: "O(1) for each element added, so O(N) to add N elements when the command is called with multiple arguments.",
		Summary: summary,
		Arity:   -3, Flags: command.Write | command.DenyOOM | command.Fast, Categories: command.CatList,
		History: []command.Change{{Since: manySince, Text: "Accepts multiple `element` arguments."}},
		Keys:    []command.KeySpec{{Flags: command.RW | command.Insert, Index: 1, Step: 1}},
		Args:    []command.Arg{{Name: "key", Type: "key", Key: 1}, {Name: "element", Type: "string", Multiple: true}},
		Handler: handler,
	}
}

func lpush(c *command.Ctx) { pushAll(c, Left, false) }

func rpush(c *command.Ctx) { pushAll(c, Right, false) }

func lpushx(c *command.Ctx) { pushAll(c, Left, true) }

func rpushx(c *command.Ctx) { pushAll(c, Right, true) }

// pushAll puts the arguments behind the key into the list at an end; with existing set only if the
// list exists.
func pushAll(c *command.Ctx, end End, existing bool) {
	k, e := c.Keys[0], c.Write(0)
	if !isList(c, e) {
		return
	}
	var l *list.List
	switch {
	case e.OK():
		l = open(c, e)
	case existing:
		c.W.Int(0)
		return
	default:
		l = openNew(c, k)
	}
	values := c.Args[2:]
	size := 0
	for _, v := range values {
		size += len(v)
	}
	l.Grow(len(values), size)
	l.PushAll(values, end == Left)
	c.Dirty += len(values)
	c.W.Int(int64(l.Len()))
	c.DB.Modified(k)
	c.Notify(command.NotifyList, pushEvent[end], k.Bytes)
}
