//go:build !linux

package process

import "errors"

// adoptOrphans exists on Linux only.
func adoptOrphans() error { return errors.ErrUnsupported }
