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
