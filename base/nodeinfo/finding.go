package nodeinfo

// Finding is a fault of the configuration that a kvorum Sentinel has noticed: a field sentinel_findingN of its INFO.
type Finding struct {
	Kind    FindingKind
	At      string // HOST:PORT of the server or Sentinel that it is about
	Command string // what the server refuses, if that is the fault
}

// FindingKind says what is wrong.
type FindingKind string

// The kinds of findings.
const (
	RefusesFailover FindingKind = "refused"   // the server refuses a command without which there is no failover
	RoleUnsaved     FindingKind = "unsaved"   // the server refuses CONFIG REWRITE
	MasterAlias     FindingKind = "alias"     // the master answers at the address of a replica
	LoopbackMaster  FindingKind = "loopback"  // the master has a loopback address, and a replica is on another host
	CopiedID        FindingKind = "copied-id" // another Sentinel has the ID of this one
)

// String returns the value of the field.
func (f Finding) String() string {
	value := "kind=" + string(f.Kind) + ",at=" + f.At
	if f.Command != "" {
		value += ",command=" + f.Command
	}
	return value
}

func parseFinding(value string) Finding {
	pairs := Pairs(value)
	return Finding{Kind: FindingKind(pairs["kind"]), At: pairs["at"], Command: pairs["command"]}
}
