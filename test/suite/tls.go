package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// makeCertificates puts the certificates into the temporary tree with which the suite's servers and
// clients encrypt. The checkout's own script makes them.
func makeCertificates(dir string) error {
	tlsDir := filepath.Join(dir, "tests", "tls")
	if err := os.Mkdir(tlsDir, 0o755); err != nil {
		return fmt.Errorf("suite: scratch tree: %w", err)
	}
	// Parameters for Diffie-Hellman take long to make, and our server needs none.
	if err := os.WriteFile(filepath.Join(tlsDir, "valkey.dh"), nil, 0o644); err != nil {
		return fmt.Errorf("suite: scratch tree: %w", err)
	}
	script := exec.Command("bash", filepath.Join("utils", "gen-test-certs.sh"))
	script.Dir = dir
	if out, err := script.CombinedOutput(); err != nil {
		return fmt.Errorf("suite: certificates: %w: %s", err, out)
	}
	return nil
}
