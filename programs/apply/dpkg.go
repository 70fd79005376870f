package apply

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"kvorum/process"
)

const (
	// On a new cloud machine, unattended-upgrades holds dpkg's lock for minutes.
	dpkgLockTimeout = 10 * time.Minute
	dpkgRetryEvery  = time.Second

	// dpkgLocked is in the messages of all versions about either lock. dpkg has no exit status for that, and cannot wait.
	dpkgLocked = "locked by another process"
)

// installDebian installs the uploaded package. It repeats dpkg while that is locked out, which it finds before any change.
func (h *sshHost) installDebian() error {
	log := command(h.scratch + "/log") // dpkg would give up halfway if its output broke
	line := "LC_ALL=C " + command("dpkg", "--force-confdef", "--force-confold", "--install", h.uploaded()) + detached + " >" + log + " 2>&1 || ! cat " + log
	said := ""
	for range process.Polls(context.Background(), dpkgRetryEvery, dpkgLockTimeout) {
		isFirst := said == ""
		var out strings.Builder
		err := h.run(&out, line)
		said = strings.TrimSpace(out.String())
		switch {
		case !errors.As(err, new(exitStatus)) || said == "":
			return err
		case !strings.Contains(said, dpkgLocked):
			return errors.New(said)
		case isFirst:
			fmt.Fprintf(h.fleet.out, "Waiting up to %.0f minutes for dpkg's lock on %s: another program installs packages there.\n", dpkgLockTimeout.Minutes(), h.name)
		}
	}
	return errors.New(said)
}
