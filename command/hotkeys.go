package command

import (
	"kvorum/data/load"
	"kvorum/rules/cluster"
)

// LoadHost is the part of Host that finds out which keys and slots cause the load. All methods may be called anywhere.
type LoadHost interface {
	// StartHotKeys forgets earlier results and begins to count, for some seconds or, with 0, until StopHotKeys. It
	// returns false, and changes nothing, if keys are being counted already.
	StartHotKeys(o load.Options, seconds int64) bool
	// StopHotKeys ends the counting and keeps the results. It reports whether keys were being counted.
	StopHotKeys() bool
	// ResetHotKeys forgets the results. It returns false, and changes nothing, if keys are being counted.
	ResetHotKeys() bool
	// HotKeys returns the results so far, nil if there are none.
	HotKeys() *HotKeys
	// Slots returns the load of the slots, nil unless cluster-slot-stats-enabled is on.
	Slots() *load.Slots
}

// HotKeys is what HOTKEYS GET tells. A HotKeys is never changed.
type HotKeys struct {
	load.Options
	load.Result
	Counting         bool
	StartMs          int64  // Unix time at which the counting began
	DurationMs       int64  // length of the counting so far
	UserMs, SystemMs int64  // processor time of the whole process during the counting
	NetBytes         uint64 // bytes that the server has received and sent during the counting
}

// ShardHas reports whether a slot is served by the node that made a View, or by its master.
func ShardHas(v *cluster.View, slot int) bool {
	owner := v.Owner(slot)
	return owner != nil && (owner.ID == v.Self.ID || v.Master != nil && owner.ID == v.Master.ID)
}
