package cluster

import (
	"strings"
	"testing"
)

// Redis counts the import for min-replicas-to-write, and the operator is told. kvorum does not count it.
func TestImportWarnsOfMinReplicas(t *testing.T) {
	t.Parallel()
	c := Start(t, "k", "")
	for _, ours := range []bool{true, false} {
		from, _ := standalone(t, ours, "--min-replicas-to-write", "1")
		out := mustManage(t, true, "import", c.Masters[0].address(), "--from", from.address(), "--copy")
		if strings.Contains(out, "counts the import as a replica") == ours {
			t.Errorf("kvorum is %v:\n%s", ours, out)
		}
	}
}
