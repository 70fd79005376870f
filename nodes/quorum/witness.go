package quorum

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"kvorum/config"
	rules "kvorum/rules/quorum"
)

// The driver's part of a witness (rules/quorum/witness.go): its settings, and the orderly stop of a data member.

// stoppingWait is how long a shutdown waits for the master to mark this member. Otherwise the master does so after a second's pause.
const stoppingWait = 500 * time.Millisecond

// witnessAddress returns min-sync-witness, or an error if it or the directive witness does not fit the other settings.
func witnessAddress(cfg *config.Config) (at rules.Address, err error) {
	text, k, clustered := cfg.String("min-sync-witness"), cfg.Int("min-sync-replicas"), cfg.Bool("cluster-enabled")
	_, _, isReplica := cfg.ReplicaOf()
	isMember := text != "" || k > 0
	needsData := isMember || clustered || isReplica || cfg.Bool("appendonly")
	switch {
	case cfg.Bool("witness") && needsData:
		return at, errors.New("a witness has no data, so it cannot have replicaof, appendonly, cluster-enabled, min-sync-replicas or min-sync-witness")
	case text == "":
		return at, nil
	case clustered:
		return at, errors.New("min-sync-witness is not supported in a cluster")
	case k > 1:
		return at, errors.New("min-sync-witness needs min-sync-replicas 1")
	}

	host, port, _ := net.SplitHostPort(text) // both are empty after an error
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil || number == 0 || host == "" {
		return at, errors.New("min-sync-witness must be HOST:PORT")
	}
	return rules.Address{Host: host, Port: int(number)}, nil
}

// IsWitness reports whether the server has witness yes. Any goroutine.
func (g *Group) IsWitness() bool { return g.settings.Load().IsWitness }

// checkWitnessFile returns an error if a witness would overwrite the promises of a data member.
func (g *Group) checkWitnessFile(file *stateFile) error {
	if g.loaded.Setting() == 0 {
		return nil
	}
	return fmt.Errorf("%s is the group file of a data server, and this server has witness yes. Give the witness an empty directory", file.path())
}

// Stopping tells a master with a witness that this member is shutting down, so that writes need not pause; or with false, that it
// continues after all. It waits.
func (g *Group) Stopping(on bool) {
	switch {
	case !on:
		g.post(rules.Stopping{})
	case g.Status().Group.HasWitness():
		g.order(stoppingWait, func(call rules.Call) rules.Event { return rules.Stopping{Call: call, On: true} })
	}
}

// acks returns rules.View.Acks.
func (t *sharedTracker) acks() rules.Acks {
	t.lock()
	defer t.trackerMu.Unlock()
	return t.tracker.Acks(t.g.Clock.MonoNs())
}
