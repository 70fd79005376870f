package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/base/checksum"
)

// import-journal is from a cluster import --from --copy that was killed. It has the key own as one that the cluster had before, and the keys
// kept and deleted as sent. Since then the source has lost the key deleted. 58192e9a writes the same format.
func TestReleasedImportResumes(t *testing.T) {
	t.Parallel()
	eachSample(t, "import-journal", func(t *testing.T, path string) {
		m := startSides(t)
		m.node.Must("SET", "own", "cluster")
		m.installJournal(path, m.oldAddress)
		resume := "--from " + m.oldAddress + " --copy --resume"

		m.old.Must("SET", "own", "old")
		m.runImport(resume, 1, "BUSYKEY")
		m.old.Must("DEL", "own")
		m.runImport(resume, 0, "")
		c := dial(t, m.node.Server).talk()
		c.Want("GET own", "cluster")
		c.Want("GET kept", "old")
		c.Want("GET deleted", "nil")
	})
}

// installJournal puts a released journal where the import of source looks for it, with the ID of this cluster's master.
func (m *migration) installJournal(sample, source string) {
	lines := strings.SplitN(readText(m.t, sample), "\n", 4)
	lines[2] = m.node.ID
	path := filepath.Join(m.dir, "kvorum", fmt.Sprintf("import-%x", checksum.CRC64(0, []byte(source+"\n"+m.address))))
	must(m.t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(m.t, os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600))
}
