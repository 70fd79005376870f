package datadir

import "kvorum/base/keptfile"

// BeforeRecovery returns where a recovery keeps the files of a place. Servers that share a directory get different places.
func (p Place) BeforeRecovery() Place {
	switch {
	case p.IsAOF():
		p.AOFDir = keptfile.BeforeRecovery + "-" + p.AOFDir
	case p.Name == "dump.rdb":
		p.Name = keptfile.BeforeRecovery + ".rdb"
	default:
		p.Name = keptfile.BeforeRecovery + "-" + p.Name
	}
	return p
}
