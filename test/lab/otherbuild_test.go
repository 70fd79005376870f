//go:build !portable

package lab

import "testing"

func TestLab(t *testing.T) {
	t.Skip("the lab is built with a tag and a linker flag: make test runs a sample of it, and make lab all")
}
