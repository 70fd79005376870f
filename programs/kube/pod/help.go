package pod

import "kvorum/base/usage"

// Page returns the description of the program.
func Page() *usage.Page {
	const directives = "[--DIRECTIVE VALUE]..."
	return &usage.Page{
		Name: "kvorum pod", Summary: "the entry point of the containers of the Helm chart", Usage: []string{"ROLE [ARGUMENT]..."},
		Text: "The chart sets the variables that each role needs. See docs/ops/kubernetes.md.\n",
		Commands: []usage.Command{
			{Name: "master", Args: directives, Help: "run the master of a deployment without Sentinels"},
			{Name: "replica", Args: directives, Help: "run one of its replicas"},
			{Name: "node", Args: directives, Help: "run a data server that Sentinels monitor"},
			{Name: "sentinel", Args: directives, Help: "run its Sentinel"},
			{Name: "proxy", Help: "run a proxy that leads to the master of the Sentinels"},
			{Name: "cluster", Args: directives, Help: "run a node of a cluster"},
			{Name: "ending", Args: "SECONDS", Example: "20",
				Help: "return when the data server of this pod has handed its clients over, after SECONDS at the latest"},
			{Name: "outlive", Args: "SECONDS", Example: "5", Help: "return when the data server of this pod has exited, after SECONDS at the earliest"},
			{Name: "shrink", Help: "change a cluster before an upgrade or rollback"},
			{Name: "resize", Help: "change a cluster after an upgrade or rollback"},
			{Name: "rollback", Args: "HOST OTHER...", Example: "shop-node-0.shop-headless shop-master-0.shop-headless",
				Help: "fail if the pod HOST does not exist and one of another architecture does"},
			{Name: "secret", Args: "password NAME KEY | tls NAME HOST...", Example: "password shop password", Help: "create a secret unless it exists"},
		},
		Examples: []usage.Example{{Line: "kvorum pod cluster --maxmemory 1gb", Does: "Run a node of a cluster"}},
	}
}
