package ingest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/client"
)

// ErrSearchIndexes is the refusal of data with search indexes.
var ErrSearchIndexes = errors.New("the data include search indexes, which kvorum does not support; " +
	"add --drop-search-indexes to take the keys without them")

const dropDirective = "rdb-drop-search-indexes"

// checkSearchIndexes is called when the source turns out to have search indexes.
func (j *Job) checkSearchIndexes() error {
	if !j.DropSearchIndexes {
		return wire.Failf("%s cannot be imported: %w", j.What, ErrSearchIndexes)
	}
	return nil
}

// checkReplay refuses an AOF whose commands have not all had their effect, unless the operator accepts that.
func (j *Job) checkReplay(ctx context.Context, p *Private) error {
	info, err := p.info(ctx)
	failed, uncertain := info.Persistence.SkippedWrites, info.Persistence.UncertainWrites
	if err != nil || failed+uncertain == 0 {
		return err
	}
	problem := fmt.Sprintf("%d commands of the AOF have failed, and %d may have had another result on the server that executed them", failed, uncertain)
	if !j.AllowDifferences {
		return wire.Failf("Nothing was imported: %s. Import its RDB file or the server itself, or add --allow-differences", problem)
	}
	j.Out.Warn("*** %s.\n", problem)
	return nil
}

// UncertainError says that replayed commands may have left other values than on the server that executed them.
type UncertainError struct {
	Commands int64
	Log      string // names some of the keys
}

// Error has several lines.
func (e *UncertainError) Error() string {
	return fmt.Sprintf("%d commands may have had another result on the source:\n%s", e.Commands, e.Log)
}

// info returns the server's own section of INFO.
func (p *Private) info(ctx context.Context) (nodeinfo.Status, error) {
	c, err := client.Dialer{Timeout: time.Minute}.Dial(ctx, p.Host)
	if err != nil {
		return nodeinfo.Status{}, err
	}
	defer c.Close()
	return client.AskStatus(c.Do, "kvorum")
}
