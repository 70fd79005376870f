package host

// Whether a deployment is synchronous. The default applies once, to a new directory; from then on only --sync changes the mode.

import (
	"fmt"
	"io"

	"kvorum/programs/safety"
)

// chooseMode gives a new deployment its mode. Every shape has two replicas or a witness, so each can be synchronous.
func (p *project) chooseMode(o *initOptions) {
	p.Sync = !o.async
	if !o.sync && !o.async {
		p.SyncDefaultOf = p.ID
	}
}

// confirmMode keeps the default away from an installed deployment whose lost directory is being rebuilt. That begins as a new one, and
// then gets the ID of the installed one, whose mode only the operator can tell.
func (p *project) confirmMode(o *initOptions) error {
	if p.SyncDefaultOf == "" || p.SyncDefaultOf == p.ID {
		return nil
	}
	p.SyncDefaultOf = ""
	if p.Sync && !o.sync && !o.async {
		return fmt.Errorf("%s has got the ID of another deployment, which must keep its replication mode. "+
			`Add --sync if %s on its hosts has "sync": true, and otherwise --async`, projectFile, hostFile)
	}
	p.Sync = p.Sync && !o.async
	return nil
}

// applySync turns --sync on in a deployment that has begun without it.
func (p *project) applySync(o *initOptions) error {
	if !o.sync || p.Sync {
		return nil
	}
	p.Sync, p.SyncAdded = true, true
	return p.fill()
}

// describeMode says what the mode of a new deployment costs.
func (d *deployment) describeMode(out io.Writer) {
	switch {
	case !d.Sync && d.hasWitness():
		fmt.Fprintln(out, safety.AsyncPrice, "A partitioned master keeps accepting writes, which are discarded when it rejoins. --sync prevents that.")
	case !d.Sync:
		fmt.Fprintln(out, safety.AsyncPrice, "--sync prevents that.")
	case d.Kind == clustered:
		servers := len(d.all(dataServer))
		fmt.Fprintf(out, "Each master has two replicas. That takes %d servers instead of the %d of --async, and half as much memory again.\n", servers, servers/3*2)
	}
}
