package host

// A server reads its file only when it starts. Until then CONFIG REWRITE, which Sentinels send in every failover, puts the running values
// back. So an update stays pending, and is merged again when the server has stopped.

import (
	"errors"
	"io"
	"io/fs"
	"slices"
)

// pendingFile has the generated files as they were before each pending update, the oldest first.
const pendingFile = ".pending.json"

// stage is update for files whose servers may be running.
func (d directory) stage(next []file, warnings io.Writer) (changed []string, err error) {
	versions, err := d.replay()
	if err != nil {
		return nil, err
	}
	if !slices.Equal(versions[len(versions)-1], next) {
		if _, err := d.write(jsonFile(pendingFile, versions)); err != nil {
			return nil, err
		}
	}
	return d.update(next, warnings)
}

// commit completes the pending updates. No server may be running.
func (d directory) commit() error {
	_, err := d.replay()
	if err == nil {
		_, err = d.write(jsonFile(pendingFile, [][]file{}))
	}
	return err
}

// replay merges the pending updates again. It returns all versions of the generated files, of which the last is the current one.
func (d directory) replay() (versions [][]file, err error) {
	var current []file
	for _, err := range []error{d.readJSON(pendingFile, &versions), d.readJSON(formerFile, &current)} {
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	versions = append(versions, current)
	for i, next := range versions[1:] {
		if _, err := d.mergeAll(versions[i], next, io.Discard); err != nil { // stage has warned
			return nil, err
		}
	}
	return versions, nil
}
