// Package restore is the program kvorum restore, which gives a server the data of a backup, and with min-sync-replicas its whole group.
//
//	check the backup ─► copy it into the data directory ─► stop the server ─► old data aside, copy in place ─► start ─► await the group
//
//	restore.go  the steps              data.go   the exchange of the files, and its rollback
//	service.go  stopping and starting  group.go  the mark in the group file, and the wait for the election
//	shard.go    whether a backup belongs to the shard of a cluster node
//	role.go     that the server stays the master; sentinels.go: also under Sentinels
//	risks.go    unsaved data, evictions, other file names; ask.go: connections to the server
//	running.go  servers that run with other options than their file has
//
// Whatever fails before the stop changes nothing. If the server does not start with the backup, the old data come back
// and the server starts with them. I1: the old data are never deleted. I2: files in the data directory belong to the owner
// of this directory, so that the server can use them; a group file keeps its owner. I3: after a crash at any moment a server starts with
// its old data and its old group file, or with the backup and the marked group file, or not at all.
//
// The package must not know how a server reads its data: it asks for the configuration and moves files.
package restore

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"kvorum/base/logx"
	"kvorum/base/slot"
	"kvorum/base/usage"
	"kvorum/config"
	"kvorum/data/keyspace"
	"kvorum/persist/datadir"
	"kvorum/programs/check"
	"kvorum/programs/cmdline/link"
)

// Help is the text of --help.
const Help = `usage: kvorum restore FILE [--config CONFIGURATION] [--service NAME]

Gives a server the data of a backup: checks the RDB file, stops the server, puts
the file in place and starts the server. The server's previous files are kept in
a directory next to the new ones.

With min-sync-replicas, run it on one member of the group, master or replica.
That member becomes the master, and the backup replaces the data of all members.

  --config FILE    configuration of the server (/etc/kvorum/kvorum.conf)
  --service NAME   its service in systemd (kvorum)
  --timeout N      seconds to wait for members or replicas that do not answer (20)
  --shared-dir     other servers, with files of their own, run in the same directory
  --force          go on despite Sentinels, evictions, a failed save or other file names
  --connection FILE, --user NAME, --password PASSWORD
                   credentials, if those of the configuration do not suffice

examples:
  sudo kvorum restore /backup/dump.rdb
  sudo kvorum restore dump.rdb --config /etc/redis/redis.conf --service redis-server
`

// request is a command line.
type request struct {
	backup, config, service string
	timeout                 time.Duration
	sharedDir, force        bool
	link                    link.Options
}

// Server is what the program needs of the server's code, which programs may not import.
type Server struct {
	// ReadConfig returns the configuration that the arguments of a server name.
	ReadConfig func(args []string) (*config.Config, error)
	// GroupFile returns the name of the server's group file in its data directory.
	GroupFile func(cfg *config.Config) string
	// FileOfOtherPort returns the path of a group file in dir that the server would take for its own from when it had another port;
	// "": there is none.
	FileOfOtherPort func(cfg *config.Config, dir string) string
	// MarkRestored durably marks a group file, so that its server makes its own data those of the group at its next start. member is
	// false, and nothing is changed, if the file is not that of a member.
	MarkRestored func(dir, name string) (member bool, err error)
	// ReadNodes returns the text of a nodes.conf with which its node would start.
	ReadNodes func(path string) ([]byte, error)
}

const defaultConfig = "/etc/kvorum/kvorum.conf"

var groups = []usage.Group[request]{{Rows: append(link.Rows[request](func(r *request) *link.Options { return &r.link }).Login(),
	usage.Row("--config", "FILE", "", func(r *request, v string) error { r.config = v; return nil }),
	usage.Row("--service", "NAME", "", func(r *request, v string) error { r.service = v; return nil }),
	usage.Row("--timeout", "N", "", (*request).setTimeout),
	usage.Row("--shared-dir", "", "", usage.Switch(func(r *request) *bool { return &r.sharedDir })),
	usage.Row("--force", "", "", usage.Switch(func(r *request) *bool { return &r.force })),
)}, usage.Help[request]()}

func (r *request) setTimeout(text string) (err error) {
	if seconds, err := strconv.ParseUint(text, 0, 64); err == nil { // a huge number stands for no limit
		text = fmt.Sprint(min(seconds, math.MaxInt32))
	}
	r.timeout, err = usage.Seconds(text)
	return err
}

func parse(args []string) (*request, error) {
	r := &request{config: defaultConfig, timeout: 20 * time.Second}
	files, err := usage.TakeFlags(r, groups, args)
	switch {
	case err != nil:
		return nil, err
	case len(files) > 1:
		return nil, fmt.Errorf("one file can be restored, not both %s and %s", files[0], files[1])
	case len(files) == 0 || files[0] == "":
		return nil, errors.New("which file? See kvorum restore --help")
	}
	if err := r.link.Resolve(); err != nil {
		return nil, err
	}
	r.backup, err = filepath.Abs(files[0])
	if err != nil {
		return nil, err
	}
	r.config, err = filepath.Abs(r.config)
	return r, err
}

// Main is the program. The result is the exit status.
func Main(args []string, server Server, out, errOut io.Writer) int {
	r, err := parse(args)
	if errors.As(err, new(usage.Shown)) {
		fmt.Fprint(out, Help)
		return 0
	}
	if err == nil {
		err = r.run(server, out)
	}
	if err != nil {
		fmt.Fprintln(errOut, "kvorum restore:", link.Redact(err))
		return 1
	}
	return 0
}

// restoreTime is how long a key must still live to count when a backup is judged to be empty.
const restoreTime = time.Minute

func (r *request) run(server Server, out io.Writer) error {
	s := &service{name: cmp.Or(r.service, "kvorum"), named: r.service != "", config: r.config, backup: r.backup, out: out,
		sharedDir: r.sharedDir, force: r.force, login: r.link.Connection}
	if err := os.Chdir(s.workingDir()); err != nil { // dir may be missing in the configuration, or begin there
		return err
	}
	s.begunIn, _ = os.Getwd() // without it, the server starts in this process's directory
	cfg, err := server.ReadConfig([]string{r.config})
	if err != nil {
		return err
	}
	if err := s.checkUnit(cfg); err != nil {
		return err
	}
	d, err := newData(cfg)
	if err != nil {
		return err
	}
	s.cfg, s.owner = cfg, d.owner
	if err := s.awaitExit(); err != nil {
		return err
	}
	if err := cmp.Or(d.refuseSharedAOF(), s.checkNames()); err != nil {
		return err
	}
	d.group, err = findGroupFile(server, cfg, d.dir)
	if err != nil {
		return err
	}
	state := datadir.Inspect(disk, cfg)
	if master := state.Master(cfg); master != "" && d.group == nil {
		return fmt.Errorf("this server follows %s, whose data would replace those of the backup: restore there", master)
	}
	var slots slot.Set // those of the backup's keys
	var records []string
	empty, soon := true, time.Now().Add(restoreTime).UnixMilli()
	if err := r.checkBackup(s, func(key []byte, livesAt func(ms int64) bool) {
		empty = empty && !livesAt(soon)
		slots.Add(slot.Of(key))
		if keyspace.HasReservedPrefix(key) {
			records = append(records, string(key))
		}
	}); err != nil {
		return err
	}
	if cfg.Bool("cluster-enabled") {
		fmt.Fprintln(out, recordWarning(records))
		if err := refuseMisfit(server, d, cfg.String("cluster-config-file"), &slots, empty); err != nil {
			return err
		}
	}
	return r.install(s, d, state, empty)
}

// install gives the server a backup that has been checked. empty says that none of its keys outlasts the restore.
func (r *request) install(s *service, d *data, state *datadir.State, empty bool) (err error) {
	out, grouped, clustered := s.out, d.group != nil || s.cfg.Int("min-sync-replicas") > 0, s.cfg.Bool("cluster-enabled")
	var found rivals
	if !grouped && !clustered {
		found = s.findRivals(state)
	}
	if found.monitored {
		risk := "Sentinels monitor " + strings.Join(found.addresses, ", ") + ", and undo the restore if they promote a replica."
		if err := s.refuse(risk, withoutSentinels); err != nil {
			return err
		}
	}

	fmt.Fprintf(out, "The backup becomes %s.\n", filepath.Join(d.dir, d.names[0]))
	if err := d.take(r.backup); err != nil {
		return err
	}
	defer d.dropCopy()
	if s.managed() && s.answers() != "" {
		if err := s.prepareStop(d); err != nil {
			return err
		}
	}
	if err := replace(s, d, out); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.checkMemory()) }()

	switch {
	case grouped:
		return r.awaitGroup(s, d.group, out)
	case clustered:
		err = s.checkRole()
	default:
		err = r.awaitRivals(s, found)
	}
	if err != nil {
		return err
	}
	fmt.Fprintln(out, "The server runs with the data of the backup.")
	if empty && !clustered {
		fmt.Fprintln(out, "The backup has no keys that outlast the restore, so replicas may keep their own until you repeat REPLICAOF on them.")
	}
	return nil
}

// recordWarning says what the restore of a cluster node does to the records of pool migrations. records are those that the backup has.
func recordWarning(records []string) string {
	const advice = " Proxies with moves_to may then refuse requests or change sides: check INFO proxy, and see " +
		`"If the cluster loses the record" in docs/ops/pool-migration.md.`
	if len(records) == 0 {
		return "The backup has no record of a pool migration. If this shard has one, the restore removes it." + advice
	}
	return "Warning: the restore sets the migration record " + strings.Join(records, ", ") + " back to the time of the backup." + advice
}

// checkBackup returns an error if the server could not load the backup. see gets the name of each key, except
// for copies from a slot migration, which a cluster node deletes by itself.
func (r *request) checkBackup(s *service, see check.Visitor) error {
	cfg, out := s.cfg, s.out
	if info, err := os.Stat(r.backup); err == nil && info.IsDir() {
		return fmt.Errorf("%s is a directory; an RDB file can be restored, such as dump.rdb. "+
			"For the directory of a cluster backup or of kvorum backup save, use kvorum backup restore", r.backup)
	}
	served, expired, now := int64(0), 0, time.Now().UnixMilli()
	found, right, err := check.Sound(r.backup, out, func(key []byte, livesAt func(ms int64) bool) {
		served++
		if !livesAt(now) {
			expired++
		}
		see(key, livesAt)
	})
	keys, lacking := found.Keys, found.Lacking
	switch {
	case err != nil:
		return fmt.Errorf("cannot read %s: %s", r.backup, logx.Reason(err))
	case !right:
		return fmt.Errorf("%s is damaged, and nothing was changed. If it is compressed, unpack it first. "+
			"A server that starts on a damaged file with rdb-skip-unreadable-keys yes loads the readable keys: docs/ops/persistence.md", r.backup)
	case endsWithCommand(r.backup):
		return fmt.Errorf("%s is an AOF, and only its RDB preamble would be restored; nothing was changed. "+
			"Load it in a server with appendonly yes, send SAVE, and restore that RDB file", r.backup)
	case found.SearchIndexes && !cfg.Bool("rdb-drop-search-indexes"):
		return fmt.Errorf("%s has search indexes, which kvorum does not support; nothing was changed. To restore the keys without them, "+
			"set rdb-drop-search-indexes yes in the server's configuration file", r.backup)
	case lacking > 0 && !cfg.Bool("rdb-skip-unreadable-keys"):
		return fmt.Errorf("%d of %d keys have types that kvorum does not have; nothing was changed. To leave these keys out, set rdb-skip-unreadable-keys yes in %s", lacking, keys, r.config)
	}
	fmt.Fprintf(out, "%s is sound: %d keys.\n", r.backup, keys)
	if expired > 0 {
		fmt.Fprintf(out, "%d of them have expired.\n", expired)
	}
	if served < keys {
		fmt.Fprintf(out, "%d of them are copies from a slot migration, which another node served.\n", keys-served)
	}
	return s.checkFit(found.Bytes)
}

// endsWithCommand reports whether a file that begins with a sound snapshot ends as an AOF does. An RDB file ends with 0xff and a
// checksum of 8 bytes.
func endsWithCommand(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false // the copy reports this
	}
	defer f.Close()
	var tail [9]byte
	_, err = f.Seek(-int64(len(tail)), io.SeekEnd)
	if err == nil {
		_, err = io.ReadFull(f, tail[:])
	}
	return err == nil && tail[0] != 0xff && string(tail[7:]) == "\r\n"
}

// replace stops the server, and starts it with the backup, or after an error with its old data.
func replace(s *service, d *data, out io.Writer) error {
	if err := s.stop(); err != nil && s.managed() {
		return fmt.Errorf("%w. The service %s has been told to stop: systemctl start %[2]s", err, s.name)
	} else if err != nil {
		return err
	}
	d.before = datadir.Inspect(disk, s.cfg)
	if err := d.exchange(time.Now()); err != nil {
		return errors.Join(err, rollBack(s, d))
	}
	if d.aside != "" {
		fmt.Fprintf(out, "The data that the server had are in %s.\n", d.aside)
	}
	err := s.start()
	if err == nil && s.managed() {
		err = s.checkLoaded(d)
	}
	if err == nil {
		return nil
	}
	if errStop := s.stop(); errStop != nil {
		return fmt.Errorf("the start with the backup has failed, and the old data cannot come back: %w", errors.Join(err, errStop))
	}
	if d.group.hasChanged() { // the old file would make the server forget its votes, and other members may have the backup already
		return fmt.Errorf("the server has failed after it had begun an election with the backup, so it keeps the backup. Remove the cause, and start it: %w", err)
	}
	return fmt.Errorf("the server does not start with the backup, and gets its old data back: %w", errors.Join(err, rollBack(s, d)))
}

// rollBack starts a stopped server with its old data.
func rollBack(s *service, d *data) error {
	if err := d.back(); err != nil {
		return fmt.Errorf("%w. The server stays down. Run kvorum restore again; the old data are in %s/before-restore-*", err, d.dir)
	}
	return s.start()
}
