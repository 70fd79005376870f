package datadir

import "strings"

// KeptPrefix begins the names under which a master keeps the files from which its last recovery started.
const KeptPrefix = "before-recovery"

// BeforeRecovery returns where the files of a place are kept. Servers that share a directory get different places.
func (p Place) BeforeRecovery() Place {
	switch {
	case p.IsAOF():
		p.AOFDir = KeptPrefix + "-" + p.AOFDir
	case p.Name == "dump.rdb":
		p.Name = KeptPrefix + ".rdb"
	default:
		p.Name = KeptPrefix + "-" + p.Name
	}
	return p
}

// IsKept reports whether a name in a data directory is that of such files, and so of no server's present data.
func IsKept(name string) bool { return strings.HasPrefix(name, KeptPrefix) }
