package restore_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestRestoreOfANodeWarnsOfTheMigrationRecord(t *testing.T) {
	for key, want := range map[string]string{"user": "the restore removes it", "__kvorum_move__:shop": "sets the migration record __kvorum_move__:shop back"} {
		t.Run(key, func(t *testing.T) {
			b := newBox(t, fmt.Sprintf("cluster-enabled yes\ncluster-port %d\n", reservePort(t)))
			backup := filepath.Join(t.TempDir(), "backup.rdb")
			text := fmt.Sprintf("REDIS0009\xfe\x00\x00%c%s\x011\xff\x00\x00\x00\x00\x00\x00\x00\x00", len(key), key)
			if err := os.WriteFile(backup, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			b.want(backup, 0, want+".*--keys-in")
		})
	}
}
