package ingest

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSearchIndexesNeedConsent(t *testing.T) {
	const oneIndex = "\xf7\x81\x7e\xdf\xe2\x9d\xd7\xb1\xd0\x01" + "\x02\x01" + "\x02\x01\x05\x03idx\x00" // of the module type ft_index0
	data, path := "REDIS0011"+oneIndex+"\xff"+strings.Repeat("\x00", 8), filepath.Join(t.TempDir(), "dump.rdb")
	if err := os.WriteFile(path, []byte(data), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := new(Job).OpenFile(path); !errors.Is(err, ErrSearchIndexes) {
		t.Errorf("a file: %v", err)
	}
	if err := (&part{Job: new(Job)}).load(strings.NewReader(data), nil, nil); !errors.Is(err, ErrSearchIndexes) {
		t.Errorf("the snapshot of a server: %v", err)
	}
	if _, err := (&Job{DropSearchIndexes: true}).OpenFile(path); err != nil {
		t.Errorf("with consent: %v", err)
	}
}
