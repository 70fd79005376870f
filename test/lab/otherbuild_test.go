//go:build !portable

package lab

import "testing"

func TestLab(t *testing.T) {
	t.Skip("needs a build tag and a linker flag: make test runs a sample of the lab, and make lab all of it")
}
