package act

import "kvorum/admin/survey"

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

// riskOfWeakerPersistenceThanDead is riskOfWeakerPersistence for a master that is down. Its last INFO tells of an AOF, but not of save
// points; its other replicas show how the group is meant to be configured.
func (p *planner) riskOfWeakerPersistenceThanDead(old *survey.Node, heir string, others []string) {
	switch own := p.persistenceOf(heir); {
	case old.HadAOF && (own == noPersistence || own == snapshots):
		p.risk("risk.persistence.weaker", heir, old.Address)
	case len(others) == 0 && own == noPersistence:
		p.risk("risk.persistence.none", heir, old.Address)
	default:
		p.riskOfWeakerPersistence(heir, others...)
	}
}
