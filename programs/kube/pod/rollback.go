package pod

import (
	"context"
	"errors"
	"fmt"

	"kvorum/client/resolve"
)

func lookupHost(host string) ([]string, error) {
	return resolve.Default.LookupHost(context.Background(), host)
}

// podExists reports whether the host name of a pod resolves. A DNS failure is an error, not a missing pod.
func podExists(host string, lookup func(host string) ([]string, error)) (bool, error) {
	_, err := lookup(host)
	if resolve.IsNotFound(err) {
		return false, nil
	}
	return err == nil, err
}

// checkRollback is the role "rollback". hosts has the first pod of the revision to roll back to, and then the first pods that the
// release would have in other architectures. Each architecture has its own volumes, so such a rollback would serve old data or none.
func checkRollback(hosts []string, lookup func(host string) ([]string, error)) error {
	if len(hosts) == 0 {
		return errors.New("usage: kvorum pod rollback HOST [OTHER]")
	}
	for i, host := range hosts {
		// A rollback is often the repair of an outage, so only a pod that is known to exist refuses it.
		exists, err := podExists(host, lookup)
		switch {
		case err != nil:
			fmt.Printf("Cannot check whether the rollback changes the architecture: %v\n", err)
			return nil
		case exists && i == 0:
			return nil
		case exists:
			return fmt.Errorf("the rollback would replace %s by %s, which has another volume and lacks the data. "+
				`See "Change the architecture" in docs/ops/kubernetes.md`, host, hosts[0])
		}
	}
	return nil
}
