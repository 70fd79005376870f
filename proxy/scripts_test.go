package proxy

import (
	"fmt"
	"strings"
	"testing"
)

func TestScriptInUseOutlastsGeneratedOnes(t *testing.T) {
	var kept scriptTexts
	used := []byte(kept.add([]byte("return 1"), false))
	kept.noteUse(used)
	kept.noteUse(used)
	for i := 0; kept.cleared.Load() < 4; i++ {
		kept.noteUse([]byte(kept.add(fmt.Append(nil, "return ", i, strings.Repeat(" ", 64<<10)), false)))
	}
	if kept.find(used) == nil || kept.size > scriptBytesMax {
		t.Errorf("the script is %q, and all take %d bytes", kept.find(used), kept.size)
	}
}
