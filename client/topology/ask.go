package topology

// The questions of which programs make their surveys. What the answers mean is each program's own business.

import (
	"sync"

	"kvorum/client"
	"kvorum/client/topology/nodetable"
)

// AskAll calls ask for all servers at once, waits, and returns the results in the order of the servers.
func AskAll[S, R any](servers []S, ask func(S) R) []R {
	results := make([]R, len(servers))
	var wg sync.WaitGroup
	for i, server := range servers {
		wg.Go(func() { results[i] = ask(server) })
	}
	wg.Wait()
	return results
}

// AskNodes returns what a node knows about its cluster.
func AskNodes(node client.Sender) (nodetable.Table, error) {
	v, err := node.Call("CLUSTER", "NODES")
	if err != nil {
		return nil, err
	}
	return nodetable.Parse(string(v.Str))
}

// AskMaster returns the address to which a Sentinel sends the clients of a master. It is empty if the Sentinel does not know the name.
func AskMaster(sentinel client.Sender, name string) (host, port string, err error) {
	v, err := sentinel.Call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", name)
	if err != nil || len(v.Elems) != 2 {
		return "", "", err
	}
	return string(v.Elems[0].Str), string(v.Elems[1].Str), nil
}

// AskMonitored returns the master that a Sentinel monitors under a name, or its only one for "". If there is none, master is nil, and
// names are those to choose from.
func AskMonitored(sentinel client.Sender, name string) (master *Instance, names []string, err error) {
	v, err := sentinel.Call("SENTINEL", "MASTERS")
	for _, m := range ParseInstances(v) {
		if m.Name == name || (name == "" && len(v.Elems) == 1) {
			return &m, nil, err
		}
		names = append(names, m.Name)
	}
	return nil, names, err
}

// HelloChannel is the channel of each monitored server on which Sentinels announce themselves.
const HelloChannel = "__sentinel__:hello"

// CountSentinels returns how many Sentinels have subscribed to the HelloChannel of a server; 0 after an error.
func CountSentinels(server client.Sender) (int, error) {
	v, err := server.Call("PUBSUB", "NUMSUB", HelloChannel)
	if err != nil || len(v.Elems) != 2 {
		return 0, err
	}
	return int(v.Elems[1].Int), nil
}
