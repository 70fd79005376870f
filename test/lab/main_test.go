//go:build portable

// The post-quantum key exchange would take a tenth of the CPU time.
//go:debug tlsmlkem=0

package lab

import (
	"flag"
	"hash/crc32"
)

var percent = flag.Uint("percent", 0, "which share of the sweeps' rows to run besides their samples")

// isChosen reports whether a row is among the share that -percent asks for. New rows do not change the answer.
func isChosen(row string) bool { return uint(crc32.ChecksumIEEE([]byte(row))%100) < *percent }
