package persist

import "kvorum/base/logx"

// markCurrent touches the manifest if the AOF has all writes. A snapshot has the data of the moment when it began, but the modification
// time of its end. So whoever chooses between the two files by their times would otherwise prefer a snapshot that lacks the latest
// writes. The containers' entry point does so without a record. Any goroutine may call it.
func (a *AOF) markCurrent() {
	a.mu.Lock()
	failing := a.writeErrText != ""
	a.mu.Unlock()
	if failing || !a.hasAllWrites() {
		return
	}

	a.claim.mu.Lock()
	dir, held := a.claim.dir, a.claim.held
	a.claim.mu.Unlock()
	if !held {
		return
	}
	if err := dir.FS.Touch(dir.Path(dir.ManifestName())); err != nil {
		a.log.Warningf("The AOF will look older than the RDB file, because its manifest cannot be touched: %s", logx.Reason(err))
	}
}
