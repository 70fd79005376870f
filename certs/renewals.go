package certs

import (
	"crypto/tls"
	"maps"
	"slices"
	"sync"
)

// toolCertificates has the client certificates that Tool.Config has read, by file name. The proxy, the dashboard and the backup read
// their files again while they run, and their links must outlast a renewal without clientAuth as those of a server do.
var toolCertificates = struct {
	mu     sync.Mutex
	byFile map[string]*Outgoing
}{byFile: make(map[string]*Outgoing)}

// renew records the present certificate of a file, and returns what to present for it.
func renew(file string, pair *tls.Certificate) *Outgoing {
	all := &toolCertificates
	all.mu.Lock()
	defer all.mu.Unlock()
	all.byFile[file] = newOutgoing(pair, all.byFile[file])
	return all.byFile[file]
}

// UsageWarnings returns a line for the log about each file of a Tool whose certificate lacks the usage clientAuth.
func UsageWarnings() (lines []string) {
	all := &toolCertificates
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, file := range slices.Sorted(maps.Keys(all.byFile)) {
		if o := all.byFile[file]; o.LacksClientAuth() {
			lines = append(lines, o.describeUnfit()+" Reissue "+file+".")
		}
	}
	return lines
}
