package production

import (
	"testing"

	"kvorum/internal/need"
)

func TestMain(m *testing.M) { need.LongPackage(m) }
