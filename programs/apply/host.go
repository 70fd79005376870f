package apply

import (
	"errors"
	"io"
	"slices"

	"kvorum/programs/host"
)

// Host is a connection to a host. Outside of tests it is an sshHost.
type Host interface {
	// Lock waits until no other run has the host.
	Lock() error
	// Examine runs kvorum host examine.
	Examine(options ...string) (State, error)
	// Source returns where the host's directory is, after Examine.
	Source() string
	// Run runs kvorum as root, with the administrator's connection file.
	Run(out io.Writer, args ...string) error
	// InstallPackage installs what State.Package describes.
	InstallPackage() error
	// Record adds an action to State.Pending, or removes it.
	Record(a Action, pending bool) error
	Close()
}

// Connect connects to a host of a deployment.
type Connect func(d *host.Inventory, name string) (Host, error)

// ErrUnreachable says that there is no connection to a host.
var ErrUnreachable = errors.New("unreachable")

var errNoBinary = errors.New("kvorum is not installed there. Add --package FILE")

// State is the result of examining a host.
type State struct {
	host.Report
	Package string   // the version that --package brings; "" if the host has it
	Pending []Action // what earlier runs have left undone
}

// Action is a kind of step. Its value names a record on the hosts, and never changes.
type Action string

const (
	installPackage Action = "package"
	install        Action = "install"
	retire         Action = "retire"
	conclude       Action = "conclude" // further installations, if the first ones have left a change unfinished
	restart        Action = "restart"
	rebalance      Action = "rebalance"
	restore        Action = "restore"
)

// target is an examined host.
type target struct {
	Host
	State
	name string

	keepsBackup bool // see keepBackups
}

func (t *target) isPending(a Action) bool { return slices.Contains(t.Pending, a) }

func (t *target) needsFiles() bool { return !t.Installed || len(t.Files)+len(t.Start) > 0 }

func (t *target) needsRestart() bool {
	return t.Installed && (t.Package != "" || len(t.Restart) > 0 || t.isPending(restart))
}

func (t *target) needsRebalance() bool { return t.AddsShards || t.isPending(rebalance) }
