package pubsubcmd

import (
	"kvorum/command"
	"kvorum/resp"
	"kvorum/rules/cluster"
)

// publishing are the flags of PUBLISH and SPUBLISH.
const publishing = command.PubSub | command.Loading | command.Stale | command.Fast | command.Relays

var publishSpec = &command.Spec{
	Name: "publish", Since: "2.0.0", Group: "pubsub",
	Complexity: "O(N+M) where N is the number of clients subscribed to the receiving channel and M is the total number of subscribed patterns (by any client).",
	Summary:    "Publishes a message to the subscribers of a Pub/Sub channel.",
	Arity:      3, Flags: publishing, Channels: command.OneChannel,
	Args: []command.Arg{
		{Name: "channel", Type: "string"},
		{Name: "message", Type: "string"},
	},
	Heartbeat: true,
	Handler:   publish,
}

var spublishSpec = &command.Spec{
	Name: "spublish", Since: "7.0.0", Group: "pubsub",
	Complexity: "O(N) where N is the number of clients subscribed to the receiving shard channel.",
	Summary:    "Publishes a message to the subscribers of a sharded Pub/Sub channel.",
	Arity:      3, Flags: publishing, Channels: command.OneChannel,
	Keys: []command.KeySpec{{Flags: command.NotKey, Index: 1, Step: 1}},
	Args: []command.Arg{
		{Name: "shardchannel", Type: "string"},
		{Name: "message", Type: "string"},
	},
	Handler: spublish,
}

// relay gives a message to the other servers that have subscribers of the channel: the other nodes of a
// cluster, or replicas. It replies the number of receivers on this server.
func relay(c *command.Ctx, sharded bool, receivers int) {
	var backlog <-chan struct{}
	if c.InCluster() {
		backlog = c.Host.Cluster.Publish(c.Sess, cluster.Message{Sharded: sharded, Channel: c.Args[1], Text: c.Args[2]})
	} else {
		c.Relay()
	}
	if backlog == nil || c.Sess.Flags&command.InScript != 0 { // a script cannot wait, but its reply waits for the same commit
		c.W.Int(int64(receivers))
		return
	}
	c.Sess.Task = func(w *resp.Writer) {
		<-backlog
		w.Int(int64(receivers))
	}
}

func publish(c *command.Ctx) {
	receivers := c.Bus.PublishFrom(c.MessagesFrom(), c.Args[1], c.Args[2])
	if len(c.Args[1]) == len(command.HelloChannel) && string(c.Args[1]) == command.HelloChannel && c.Host != nil && c.Host.Hellos != nil {
		c.Host.Hellos.NoteHello(c.Args[2])
	}
	relay(c, false, receivers)
}

func spublish(c *command.Ctx) {
	relay(c, true, c.Bus.PublishShard(c.MessagesFrom(), c.Args[1], c.Args[2]))
}
