package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"kvorum/admin/backup/store"
	"kvorum/base/nodeinfo"
)

const formatVersion = 1

// settings is the content of the object settingsName. Where that cannot be overwritten, each later revision is an object of its own.
type settings struct {
	Format   int `json:"format"`
	Revision int `json:"revision,omitempty"`
	retention
	// Sources are the addresses from which the deployment was followed. They keep another deployment out of the repository.
	Sources []string `json:"sources"`
	// Generation stands for the deployment. It changes with Options.NewSource, and is in the names of the batches.
	Generation string `json:"generation"`
	OneShard   bool   `json:"one_shard"` // the deployment is no cluster
	// OneShardBefore are the earlier generations that were no cluster.
	OneShardBefore []string `json:"one_shard_before,omitempty"`
}

// names reports whether the settings have one of some sources.
func (s settings) names(sources []string) bool {
	return slices.ContainsFunc(sources, func(source string) bool { return slices.Contains(s.Sources, source) })
}

// withoutSource returns the settings after the end of their generation.
func (s settings) withoutSource() settings {
	if s.OneShard && s.Generation != "" {
		s.OneShardBefore = append(s.OneShardBefore, s.Generation)
	}
	s.Sources, s.Generation = nil, ""
	return s
}

// withSource returns the settings for a deployment that continues their generation, or begins one.
func (s settings) withSource(mode nodeinfo.Mode, own []string) settings {
	s.Format, s.Generation, s.OneShard = formatVersion, cmp.Or(s.Generation, newName()), mode != nodeinfo.Cluster
	if slices.ContainsFunc(own, func(source string) bool { return !slices.Contains(s.Sources, source) }) {
		others := slices.DeleteFunc(slices.Clone(s.Sources), func(source string) bool { return slices.Contains(own, source) }) // another process may use them
		s.Sources = slices.Concat(own, others[:min(len(others), sourcesMax)])
	}
	return s
}

func revisionName(revision int) string { return fmt.Sprintf("%s.%d", settingsName, revision) }

// settings returns the newest revision.
func (r Repository) settings(ctx context.Context) (s settings, err error) {
	for name := settingsName; ; name = revisionName(s.Revision + 1) {
		var next settings
		switch err := r.getJSON(ctx, name, &next); {
		case errors.Is(err, store.ErrMissing) && name == settingsName:
			return s, r.errMissing()
		case errors.Is(err, store.ErrMissing):
			return s, nil
		case err != nil:
			return s, err
		case next.Format != formatVersion:
			return s, &objectError{name, errNewer}
		}
		s = next
	}
}

// saveSettings stores s as the revision after stored, if they differ. stored is the zero value in a new repository.
func (a *archive) saveSettings(ctx context.Context, stored, s settings) error {
	if reflect.DeepEqual(stored, s) {
		return nil
	}
	s.Revision++
	err := a.put(ctx, settingsName, sealJSON(settingsName, s))
	if err == nil || stored.Format == 0 {
		return err
	}
	name := revisionName(s.Revision)
	return a.put(ctx, name, sealJSON(name, s))
}
