package nodeinfo

// The files that kvorum host install puts beside a configuration file, and from which a server reports its Installation.
const (
	ManifestFile = "host.json"
	AwaitingFile = ".awaiting-restart.json" // the run IDs of the processes that need a restart
)

// Installation is what kvorum host install has last installed on a server's host. It is zero for other servers.
type Installation struct {
	Deployment string // the beginning of the deployment's ID
	Host       string
	Hosts      []string // of this host's site
	Removed    []string

	Revision int    // 0 for the files of an older release
	Digest   string // equal for revisions with the same settings

	SyncAdded      bool // --sync was turned on after the first installation
	RestartPending bool
}
