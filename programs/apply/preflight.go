package apply

// What apply's own commands need on a host. kvorum host examine checks the rest, but may be of an older version.

import (
	"fmt"
	"path/filepath"
	"strings"

	"kvorum/base/num"
	"kvorum/programs/host"
)

// preflight returns why steps would fail on this host.
func (h *sshHost) preflight() (refusals []host.Refusal, err error) {
	missing, err := h.missingPrograms(h.neededPrograms()...)
	if len(missing) > 0 {
		reason := "these programs are missing: " + strings.Join(missing, ", ") + ". Install them"
		refusals = append(refusals, host.Refusal{Check: host.CheckPrograms, Reason: reason})
	}
	if reason := h.lackOfSpace(); reason != "" {
		refusals = append(refusals, host.Refusal{Check: host.CheckDiskSpace, Reason: reason})
	}
	return refusals, err
}

// neededPrograms returns those that the steps run. The examination has already run others, such as tar.
func (h *sshHost) neededPrograms() []string {
	programs := []string{"flock", "runuser", "sync", "systemctl", "touch"}
	if h.do("id kvorum") != nil {
		programs = append(programs, "useradd")
	}
	switch {
	case h.next == nil:
		return programs
	case h.next.isDebian:
		return append(programs, "dpkg")
	}
	return append(programs, "cp", "install", "mv")
}

func (h *sshHost) missingPrograms(programs ...string) ([]string, error) {
	missing, err := h.output(`for p in ` + command(programs...) + `; do command -v "$p" >/dev/null || echo "$p"; done`)
	if err != nil {
		return nil, err
	}
	return strings.Fields(missing), nil
}

// lackOfSpace says why the unpacked package does not fit; "" if it does, or if the host does not tell. The old files free their space
// only afterwards: dpkg keeps all of them until the end, and the services keep the old binary open.
func (h *sshHost) lackOfSpace() string {
	if h.next == nil {
		return ""
	}
	written := h.unpacked() // the other files of a tarball are overwritten in place
	if h.next.isDebian {
		written = h.scratch + "/usr"
	}
	dir := filepath.Dir(h.destination())
	// Free blocks include those that are reserved for root.
	sizes, err := h.output(command("stat", "-f", "-c", "%b %f %S", dir) + " && " + command("du", "-sk", written))
	var total, free, blockBytes, neededKiB int64
	if _, scanErr := fmt.Sscan(sizes, &total, &free, &blockBytes, &neededKiB); err != nil || scanErr != nil {
		return ""
	}
	if total == 0 || free*blockBytes >= neededKiB<<10 { // some file systems report no size
		return ""
	}
	return fmt.Sprintf("the package needs %s on the disk of %s, which has %s free while the package is unpacked in %s. Free disk space",
		num.HumanBytes(neededKiB<<10), dir, num.HumanBytes(free*blockBytes), h.path(stateDir))
}
