package engine

// Errors of commands that may not run now.
const (
	errOOM        = "-OOM command not allowed when used memory > 'maxmemory'."
	errNoReplicas = "-NOREPLICAS Not enough good replicas to write."
	errReadOnly   = "-READONLY You can't write against a read only replica."
	errMasterDown = "-MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
	errLoading    = "-LOADING Redis is loading the dataset in memory"
)

// SetLoading has commands that may not run while data are loaded refused, or no
// longer. Meanwhile nothing expires in the background and nothing is evicted. Anywhere.
func (e *Engine) SetLoading(on bool) {
	if on {
		e.unusual.Or(loading)
		return
	}
	e.ResetBaseline()
	e.unusual.And(^loading)
}

// Loading reports whether data are being loaded.
func (e *Engine) Loading() bool { return e.unusual.Load()&loading != 0 }

// SetDiskStalled has the PING of Sentinels refused, or no longer. Anywhere.
func (e *Engine) SetDiskStalled(on bool) {
	if on {
		e.unusual.Or(diskStalled)
		return
	}
	e.unusual.And(^diskStalled)
}

// RefuseWrites has commands that write, and PING, refused with an error from now on,
// or no longer if it is empty. Anywhere.
func (e *Engine) RefuseWrites(text string) {
	if text == "" {
		e.unusual.And(^noWrites)
		return
	}
	e.noWrite.Store(&text)
	e.unusual.Or(noWrites)
}

// CountScriptsAsReads has the replies of scripts that call no write command not wait for the AOF, or wait again. Anywhere.
func (e *Engine) CountScriptsAsReads(on bool) { e.scriptsRead.Store(on) }

// DenyAs has commands refused that another engine refuses now because of its role or its disk. Before the
// first Worker.
func (e *Engine) DenyAs(other *Engine) {
	e.noWrite.Store(other.noWrite.Load())
	e.unusual.Or(other.unusual.Load() & (roles | noWrites))
}
