package act

// persistence is what a server has after a restart. Higher values keep more.
type persistence int

const (
	unknownPersistence persistence = iota // the server does not tell
	noPersistence
	snapshots
	appendOnly
)

func (p *planner) persistenceOf(address string) persistence {
	switch s := p.settings(address, "appendonly", "save"); {
	case s["appendonly"] == "":
		return unknownPersistence
	case s["appendonly"] == "yes":
		return appendOnly
	case s["save"] != "":
		return snapshots
	}
	return noPersistence
}

// riskOfWeakerPersistence warns if a server is to be the master of data that one of the holders persists better.
func (p *planner) riskOfWeakerPersistence(master string, holders ...string) {
	own := p.persistenceOf(master)
	if own == unknownPersistence || own == appendOnly {
		return
	}
	for _, holder := range holders {
		if p.persistenceOf(holder) > own {
			p.risk("risk.persistence.weaker", master, holder)
			return
		}
	}
}
