package release

import (
	"fmt"
	"net"
	"os"
	"testing"

	"github.com/redis/go-redis/v9/logging"

	"kvorum/test/kube/node"
)

func TestMain(m *testing.M) {
	logging.Disable() // the client logs every failed dial
	net.DefaultResolver = resolver
	node.Main(m)
}

const (
	ourChart     = "../../../contrib/chart"
	clusterChart = ourChart + "-cluster"
)

// valueFlags writes values to files, and returns the options of Helm that name them. Later values win.
func valueFlags(t *testing.T, values []string) (flags []string) {
	t.Helper()
	dir := t.TempDir()
	for i, text := range values {
		path := fmt.Sprint(dir, "/", i, ".yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		flags = append(flags, "--values", path)
	}
	return flags
}
