package server

// A server of kvorum init tells in INFO what is installed on its host, so that kvorum status can compare the hosts. That is no directive:
// it changes without a restart.

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"kvorum/base/nodeinfo"
)

const installationFreshMs = 500

// installation is the last reading of the files. INFO must not wait for a disk that may hang, so it shows that and starts the next one.
type installation struct {
	last     atomic.Pointer[nodeinfo.Installation] // nil unless kvorum host install has set up the server
	readAtMs atomic.Int64
	reading  atomic.Bool
}

// hostManifest is the part of the manifest of programs/host that a server reports.
type hostManifest struct {
	Name, ID, Host string
	Hosts, Removed []manifestHost
	SyncAdded      bool
	Revisions      []struct{ Digest string }
}

type manifestHost struct {
	Name       string
	SecondSite bool
}

// readInstallation keeps the last reading if the manifest is missing or damaged.
func (s *Server) readInstallation() {
	dir, name := filepath.Split(s.file)
	read := func(file string, into any) bool {
		content, err := os.ReadFile(filepath.Join(dir, file))
		return err == nil && json.Unmarshal(content, into) == nil
	}
	var m hostManifest
	if s.file == "" || !read(nodeinfo.ManifestFile, &m) || !strings.HasPrefix(name, m.Name+"-") {
		return
	}

	const shownOfID = 8
	found := &nodeinfo.Installation{Deployment: m.ID[:min(len(m.ID), shownOfID)], Host: m.Host, SyncAdded: m.SyncAdded, Revision: len(m.Revisions)}
	if found.Revision > 0 {
		found.Digest = m.Revisions[found.Revision-1].Digest
	}
	atSecond := slices.Contains(m.Hosts, manifestHost{m.Host, true})
	for _, h := range m.Hosts {
		if h.SecondSite == atSecond {
			found.Hosts = append(found.Hosts, h.Name)
		}
	}
	for _, h := range m.Removed {
		found.Removed = append(found.Removed, h.Name)
	}
	var awaiting []string
	found.RestartPending = read(nodeinfo.AwaitingFile, &awaiting) && slices.Contains(awaiting, s.runID)
	s.installation.last.Store(found)
}

// installationLines writes the rows deployment_*.
func (r *report) installationLines() {
	s, state := r.s, &r.s.installation
	last := state.last.Load()
	if last == nil {
		return
	}
	ageMs := r.nowMs - state.readAtMs.Load()
	if (ageMs < 0 || ageMs >= installationFreshMs) && state.reading.CompareAndSwap(false, true) {
		state.readAtMs.Store(r.nowMs)
		go func() {
			s.readInstallation()
			state.reading.Store(false)
		}()
	}

	r.line("deployment_id", last.Deployment)
	r.line("deployment_host", last.Host)
	r.line("deployment_hosts", strings.Join(last.Hosts, " "))
	r.line("deployment_removed_hosts", strings.Join(last.Removed, " "))
	r.line("deployment_revision", last.Revision)
	r.line("deployment_digest", last.Digest)
	r.line("deployment_sync_added", oneIf(last.SyncAdded))
	r.line("deployment_restart_pending", oneIf(last.RestartPending))
}
