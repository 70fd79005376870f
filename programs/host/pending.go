package host

// A server reads its file only when it starts. Until then CONFIG REWRITE, which Sentinels send in every failover, puts the running values
// back. So an update stays pending, and is merged again when the server has stopped.

import (
	"errors"
	"io"
	"io/fs"
	"slices"
	"strings"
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
		_, err = d.write(jsonFile(pendingFile, [][]file{}), jsonFile(startedFile, map[string]startRecord{}))
	}
	return err
}

// versions returns the generated files before each pending update, and last the current ones.
func (d directory) versions() (versions [][]file, err error) {
	var current []file
	for _, err := range []error{d.readJSON(pendingFile, &versions), d.readJSON(formerFile, &current)} {
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return append(versions, current), nil
}

// replay merges the pending updates again, and returns the versions.
func (d directory) replay() ([][]file, error) {
	versions, err := d.versions()
	if err != nil {
		return nil, err
	}
	for i, next := range versions[1:] {
		if _, err := d.mergeAll(versions[i], next, io.Discard); err != nil { // stage has warned
			return nil, err
		}
	}
	return versions, nil
}

// preview returns a file as commit would leave it, and the directives that the pending updates change in it.
func (d directory) preview(name string) (content string, updated []string) {
	content, _ = d.read(name)   // what cannot be read,
	versions, _ := d.versions() // commit cannot apply either
	own := slices.DeleteFunc(slices.Concat(versions...), func(f file) bool { return f.Name != name })
	for i := 1; i < len(own); i++ {
		former, next := own[i-1].Text, own[i].Text
		content, _ = merge(former, next, content)
		for line := range strings.Lines(former + "\n" + next) {
			directive := directiveOf(line)
			if directive != "" && !slices.Contains(updated, directive) && linesOf(former, directive) != linesOf(next, directive) {
				updated = append(updated, directive)
			}
		}
	}
	return content, updated
}
