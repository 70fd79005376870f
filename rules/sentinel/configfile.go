package sentinel

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/quote"
	"kvorum/config"
)

// The configuration file of a Sentinel has its settings and its state: each line that begins with
// "sentinel" is one fact. The Sentinel writes the lines itself whenever something changes, and
// redis-sentinel can read them.
//
//	sentinel myid, current-epoch …                  the Sentinel itself
//	sentinel monitor NAME HOST PORT QUORUM          one master
//	sentinel down-after-milliseconds NAME …         settings of this master
//	sentinel config-epoch, known-replica NAME …     what is known about it

const (
	runIDSize = 40 // hexadecimal digits of a run ID
	portMax   = 65535
)

// Errors of lines in a configuration file.
var (
	errLineUnknown      = errors.New("Unrecognized sentinel configuration statement.")
	errLineNoMaster     = errors.New("No such master with specified name.")
	errLineTime         = errors.New("negative or zero time parameter.")
	errLineNegative     = errors.New("negative time parameter.")
	errLineID           = errors.New("Malformed Sentinel id in myid option.")
	errLineRenamedTwice = errors.New("Same command renamed multiple times with rename-command.")

	errLineStateFile = errors.New("The path of the state-file must be absolute.")

	errQuorum     = errors.New("Quorum must be 1 or greater.")
	errDuplicate  = errors.New("Duplicate master name.")
	errUnresolved = errors.New("Can't resolve instance hostname.")
	errPort       = errors.New("Invalid port number.")

	errNotifyScript   = errors.New("Notification script seems non existing or non executable.")
	errReconfigScript = errors.New("Client reconfiguration script seems non existing or non executable.")
)

// own are the lines that are about the Sentinel itself. They take effect before all others.
var own = map[string]func(m *Machine, value string) error{
	"announce-ip": func(m *Machine, value string) error { m.settings.AnnounceIP = value; return nil },
	"announce-port": func(m *Machine, value string) error {
		m.settings.AnnouncePort = int(number(value))
		return nil
	},
	"deny-scripts-reconfig": func(m *Machine, value string) error {
		return yesOrNo(&m.settings.DenyScripts, value, "Please specify yes or no for the deny-scripts-reconfig options.")
	},
	"sentinel-user": func(m *Machine, value string) error { m.settings.PeerUser = value; return nil },
	"sentinel-pass": func(m *Machine, value string) error { m.settings.PeerPass = value; return nil },
	"current-epoch": func(m *Machine, value string) error { m.epoch = max(m.epoch, epoch(value)); return nil },
	"myid": func(m *Machine, value string) error {
		if len(value) != runIDSize {
			return errLineID
		}
		m.id = value
		return nil
	},
	"state-file": setStateFile,
	"resolve-hostnames": func(m *Machine, value string) error {
		return yesOrNo(&m.settings.ResolveHostnames, value, "Please specify yes or no for the resolve-hostnames option.")
	},
	"announce-hostnames": func(m *Machine, value string) error {
		return yesOrNo(&m.settings.AnnounceHostnames, value, "Please specify yes or no for the announce-hostnames option.")
	},
}

// ofMasters are the lines that name a master and one value.
var ofMasters = map[string]func(m *Machine, w *Watch, value string) error{
	"down-after-milliseconds": func(_ *Machine, w *Watch, value string) error {
		return atLeast(1, &w.DownAfter, value, errLineTime)
	},
	"failover-timeout": func(_ *Machine, w *Watch, value string) error {
		return atLeast(1, &w.FailoverTimeout, value, errLineTime)
	},
	"parallel-syncs": func(_ *Machine, w *Watch, value string) error {
		w.ParallelSyncs = int(number(value))
		return nil
	},
	"notification-script": func(m *Machine, w *Watch, value string) error {
		return m.setScript(&w.NotifyScript, value, errNotifyScript)
	},
	"client-reconfig-script": func(m *Machine, w *Watch, value string) error {
		return m.setScript(&w.ReconfigScript, value, errReconfigScript)
	},
	"auth-pass":                        func(_ *Machine, w *Watch, value string) error { w.AuthPass = value; return nil },
	"auth-user":                        func(_ *Machine, w *Watch, value string) error { w.AuthUser = value; return nil },
	"master-reboot-down-after-period":  rebootDownAfter,
	"primary-reboot-down-after-period": rebootDownAfter,
	"fast-failover": func(_ *Machine, w *Watch, value string) error {
		return yesOrNo(&w.FastFailover, value, "Please specify yes or no for the fast-failover option.")
	},
	"config-epoch": func(m *Machine, w *Watch, value string) error {
		w.ConfigEpoch = epoch(value)
		m.epoch = max(m.epoch, w.ConfigEpoch)
		return nil
	},
	"leader-epoch": func(_ *Machine, w *Watch, value string) error { w.VotedEpoch = epoch(value); return nil },
}

func rebootDownAfter(_ *Machine, w *Watch, value string) error {
	return atLeast(0, &w.RebootDownAfter, value, errLineNegative)
}

// Configure reads one line of a configuration file: its words without "sentinel". The texts of the
// errors are those of redis-sentinel. A line that names a master must come after the master's
// "monitor" line: see Load.
func (m *Machine) Configure(words []string) error {
	name, args := strings.ToLower(words[0]), words[1:]
	if set := own[name]; set != nil && len(args) == 1 {
		return set(m, args[0])
	}
	if name == "monitor" && len(args) == 4 {
		quorum := int(number(args[3]))
		if quorum <= 0 {
			return errQuorum
		}
		_, err := m.addWatch(args[0], args[1], number(args[2]), quorum)
		return err
	}
	if name == "known-sentinel" && len(args) == 3 {
		return nil // old files have no run ID here; such a Sentinel is met again
	}
	set := ofMasters[name]
	switch {
	case set != nil && len(args) == 2:
		// A setting of a master. This switch only checks the form of the line.
	case name == "rename-command" && len(args) == 3:
		// The master's name, a command and its new name.
	case (name == "known-replica" || name == "known-slave") && len(args) == 3:
		// The master's name, and the replica's host and port.
	case name == "known-sentinel" && len(args) == 4:
		// The master's name, and the Sentinel's host, port and run ID.
	default:
		return errLineUnknown
	}
	w := m.watch(args[0])
	if w == nil {
		return errLineNoMaster
	}
	if set != nil {
		return set(m, w, args[1])
	}
	switch name {
	case "rename-command":
		from := strings.ToUpper(args[1])
		if _, renamed := w.Renamed[from]; renamed {
			return errLineRenamedTwice
		}
		w.rename(from, args[2])
		return nil
	case "known-sentinel":
		return m.knownPeer(w, args[3], args[1], number(args[2]))
	}
	return m.knownReplica(w, args[1], number(args[2]))
}

// Load reads all lines of a configuration file that begin with "sentinel", in any order: those
// about the Sentinel itself take effect first, then the masters, then what belongs to the masters.
//
// Included files have what their authors want, and the file itself has what the Sentinel has learned and was told
// since. So a line of the file itself holds where both say something.
//
// COMPAT: sentinel-included: Redis does not start again after it has written a master of an included file into its own.
func (m *Machine) Load(lines []config.Line) error {
	stage := func(line config.Line) int {
		order := 4
		switch name := strings.ToLower(line.Args[1]); {
		case own[name] != nil:
			order = 0
		case name == "monitor":
			order = 2
		}
		if !line.Included {
			order++
		}
		return order
	}
	lines = slices.Clone(lines)
	slices.SortStableFunc(lines, func(a, b config.Line) int { return stage(a) - stage(b) })
	for _, line := range lines {
		if line.Included && slices.ContainsFunc(lines, func(other config.Line) bool { return !other.Included && replaces(other.Args, line.Args) }) {
			continue
		}
		if w := m.watch(line.Args[min(2, len(line.Args)-1)]); w != nil && line.Included {
			w.included = append(w.included, strings.ToLower(line.Args[1]))
		}
		if err := m.Configure(line.Args[1:]); err != nil {
			return &config.LoadError{Line: line.Number, Text: line.Text, Problem: err.Error()}
		}
	}
	return nil
}

// replaces reports whether only one of two lines can be loaded, because both add one master or rename one command.
func replaces(a, b []string) bool {
	if len(a) < 4 || len(b) < 4 || a[2] != b[2] || !strings.EqualFold(a[1], b[1]) {
		return false
	}
	return strings.EqualFold(a[1], "monitor") || strings.EqualFold(a[1], "rename-command") && strings.EqualFold(a[3], b[3])
}

// addWatch adds a master with default settings. The caller has checked the quorum.
func (m *Machine) addWatch(name, host string, port int64, quorum int) (*Watch, error) {
	a, err := m.checkedAddress(host, port)
	if err != nil {
		return nil, err
	}
	if m.watch(name) != nil {
		return nil, errDuplicate
	}
	w := &Watch{
		machine: m,
		Name:    name, Quorum: quorum, DownAfter: m.timing.DownAfter, FailoverTimeout: m.timing.FailoverTimeout,
		ParallelSyncs: 1,
	}
	m.watches = append(m.watches, w)
	m.addNode(w, a)
	return w, nil
}

// checkedAddress returns the Address of a server, or what is wrong with it.
//
// COMPAT: sentinel-unresolved: a name that has no address now is accepted, and looked up again until
// it has one.
func (m *Machine) checkedAddress(host string, port int64) (Address, error) {
	switch {
	case port < 0 || port > portMax:
		return Address{}, errPort
	case host == "" || isIP(host) && !isValidIP(host) || !isIP(host) && !m.settings.ResolveHostnames:
		return Address{}, errUnresolved
	}
	return m.address(host, int(port)), nil
}

// isValidIP reports whether no part of an IPv4 address is too large. IPv6 addresses are not checked.
func isValidIP(ip string) bool {
	parts := strings.Split(ip, ".")
	for _, part := range parts {
		if len(parts) == 4 && leadingDigits(part) > 255 {
			return false
		}
	}
	return len(parts) <= 4
}

// knownReplica adds a replica that the Sentinel knew when it wrote the file.
//
// COMPAT: sentinel-known-twice: a replica or a Sentinel that the file names twice is known once.
// Redis does not start then.
func (m *Machine) knownReplica(w *Watch, host string, port int64) error {
	a, err := m.checkedAddress(host, port)
	if err != nil {
		return err
	}
	for _, n := range w.replicas {
		if n.Addr.Port == a.Port && strings.EqualFold(n.Addr.Host, a.Host) {
			return nil
		}
	}
	m.addNode(w, a)
	return nil
}

// knownPeer does for another Sentinel what knownReplica does for a replica.
func (m *Machine) knownPeer(w *Watch, runID, host string, port int64) error {
	a, err := m.checkedAddress(host, port)
	if err != nil {
		return err
	}
	for _, p := range w.peers {
		if p.RunID == runID {
			return nil
		}
	}
	m.addPeer(w, runID, a)
	return nil
}

// rename makes the Sentinel call a command of the data servers by another name. from is in upper
// case.
func (w *Watch) rename(from, to string) {
	if w.Renamed == nil {
		w.Renamed = make(map[string]string)
	}
	w.Renamed[from] = to
}

// CheckScripts sets the function that reports whether a file can be executed. Without it the
// machine accepts every path of a script.
func (m *Machine) CheckScripts(executable func(path string) bool) { m.executable = executable }

func (m *Machine) setScript(to *string, path string, problem error) error {
	if path != "" && m.executable != nil && !m.executable(path) {
		return problem
	}
	*to = path
	return nil
}

// Lines returns the settings and the state as lines for config.RewriteOptions.Extra.
func (m *Machine) Lines() []config.Lines {
	s := &m.settings
	b := &lineBuilder{at: make(map[string]int)}
	b.add("myid", m.id)
	b.addDefault("deny-scripts-reconfig", yesNo(s.DenyScripts), s.DenyScripts)
	b.addDefault("resolve-hostnames", yesNo(s.ResolveHostnames), !s.ResolveHostnames)
	b.addDefault("announce-hostnames", yesNo(s.AnnounceHostnames), !s.AnnounceHostnames)
	b.begin("monitor", "down-after-milliseconds", "failover-timeout", "parallel-syncs", "notification-script",
		"client-reconfig-script", "auth-pass", "auth-user", "master-reboot-down-after-period", "primary-reboot-down-after-period",
		"fast-failover", "config-epoch", "leader-epoch", "known-replica", "known-slave", "known-sentinel", "rename-command")
	for _, w := range m.watches {
		m.linesOf(w, b)
	}
	b.add("current-epoch", strconv.FormatUint(m.epoch, 10))
	b.addSet("state-file", s.StateFile)
	b.addSet("announce-ip", s.AnnounceIP)
	b.addSet("announce-port", intOrNothing(int64(s.AnnouncePort), 0))
	b.addSet("sentinel-user", s.PeerUser)
	b.addSet("sentinel-pass", s.PeerPass)
	return b.all
}

// linesOf adds the lines of one master. Settings that have their default value have no line.
func (m *Machine) linesOf(w *Watch, b *lineBuilder) {
	current := w.current()
	intOrNothing := func(n, def int64, name string) string { // a default must replace what an included file says
		if n == def && !slices.Contains(w.included, name) {
			return ""
		}
		return strconv.FormatInt(n, 10)
	}
	b.add("monitor", w.Name, m.written(current.Addr), strconv.Itoa(current.Addr.Port), strconv.Itoa(w.Quorum))
	b.addSet("down-after-milliseconds", w.Name, intOrNothing(w.DownAfter, m.timing.DownAfter, "down-after-milliseconds"))
	b.addSet("failover-timeout", w.Name, intOrNothing(w.FailoverTimeout, m.timing.FailoverTimeout, "failover-timeout"))
	b.addSet("parallel-syncs", w.Name, intOrNothing(int64(w.ParallelSyncs), 1, "parallel-syncs"))
	b.addSet("notification-script", w.Name, w.NotifyScript)
	b.addSet("client-reconfig-script", w.Name, w.ReconfigScript)
	b.addSet("auth-pass", w.Name, w.AuthPass)
	b.addSet("auth-user", w.Name, w.AuthUser)
	b.addSet("master-reboot-down-after-period", w.Name, intOrNothing(w.RebootDownAfter, 0, "master-reboot-down-after-period"))
	if w.FastFailover || slices.Contains(w.included, "fast-failover") { // Redis cannot read this line
		b.add("fast-failover", w.Name, yesNo(w.FastFailover))
	}
	b.add("config-epoch", w.Name, strconv.FormatUint(w.ConfigEpoch, 10))
	b.add("leader-epoch", w.Name, strconv.FormatUint(w.VotedEpoch, 10))
	for _, n := range w.replicas {
		if n == current {
			n = w.master // the promoted replica already has the line of the master
		}
		b.add("known-replica", w.Name, m.written(n.Addr), strconv.Itoa(n.Addr.Port))
	}
	for _, p := range w.peers {
		b.add("known-sentinel", w.Name, m.written(p.Addr), strconv.Itoa(p.Addr.Port), p.RunID)
	}
	for _, from := range slices.Sorted(maps.Keys(w.Renamed)) {
		b.add("rename-command", w.Name, from, w.Renamed[from])
	}
}

// written returns the host of an address as the file names it: a host name stays one, so that a
// restarted Sentinel finds a server that has got another IP address.
func (m *Machine) written(a Address) string {
	if m.settings.ResolveHostnames || a.IP == "" {
		return a.Host
	}
	return a.IP
}

// lineBuilder collects lines by their option: "sentinel" and the second word.
type lineBuilder struct {
	all []config.Lines
	at  map[string]int // index in all by the second word
}

// begin adds options without lines. Lines that the old file has for them go away.
func (b *lineBuilder) begin(names ...string) {
	for _, name := range names {
		b.option(name)
	}
}

func (b *lineBuilder) option(name string) *config.Lines {
	i, ok := b.at[name]
	if !ok {
		i = len(b.all)
		b.at[name] = i
		b.all = append(b.all, config.Lines{Option: "sentinel " + name})
	}
	return &b.all[i]
}

func (b *lineBuilder) add(name string, values ...string) {
	line := append([]byte("sentinel "), name...)
	for _, value := range values {
		line = appendWord(append(line, ' '), value)
	}
	o := b.option(name)
	o.Lines = append(o.Lines, string(line))
}

// addSet adds a line unless its last value is "".
func (b *lineBuilder) addSet(name string, values ...string) {
	if values[len(values)-1] == "" {
		b.option(name)
		return
	}
	b.add(name, values...)
}

// addDefault adds a line that stands in the file only if it was there before or if its value is not
// the default.
func (b *lineBuilder) addDefault(name, value string, isDefault bool) {
	b.add(name, value)
	b.option(name).OnlyReplace = isDefault
}

// plainChars are characters that mean nothing special in a file.
const plainChars = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.:-_/"

// appendWord appends a value, in quotes if it would not be read as one word without them.
func appendWord(line []byte, value string) []byte {
	if value != "" && strings.Trim(value, plainChars) == "" { // nearly all values: 400 masters may have 10,000 lines
		return append(line, value...)
	}
	if words, ok := quote.Words(value); ok && len(words) == 1 && words[0] == value && !strings.ContainsFunc(value, needsEscape) {
		return append(line, value...)
	}
	return quote.Append(line, value)
}

func needsEscape(c rune) bool { return c < ' ' || c > '~' }

func yesOrNo(to *bool, value, problem string) error {
	switch strings.ToLower(value) {
	case "yes":
		*to = true
	case "no":
		*to = false
	default:
		return errors.New(problem)
	}
	return nil
}

func yesNo(on bool) string {
	if on {
		return "yes"
	}
	return "no"
}

func atLeast(least int64, to *int64, value string, problem error) error {
	n := number(value)
	if n < least {
		return problem
	}
	*to = n
	return nil
}

func intOrNothing(n, def int64) string {
	if n == def {
		return ""
	}
	return strconv.FormatInt(n, 10)
}

// number reads a number as C's atoi does: what follows the digits does not count, and without digits
// it is 0.
func number(text string) int64 {
	digits, negative := strings.TrimLeft(text, " \t\n\v\f\r"), false
	if digits != "" && (digits[0] == '-' || digits[0] == '+') {
		digits, negative = digits[1:], digits[0] == '-'
	}
	n := int64(leadingDigits(digits))
	if negative {
		n = -n
	}
	return int64(int32(n))
}

// epoch reads an epoch as C's strtoull does.
func epoch(text string) uint64 { return leadingDigits(strings.TrimLeft(text, " \t\n\v\f\r+")) }

func leadingDigits(text string) uint64 {
	end := 0
	for end < len(text) && text[end]-'0' < 10 {
		end++
	}
	n, _ := strconv.ParseUint(text[:end], 10, 64) // the largest number if there are too many digits, 0 if there are none
	return n
}
