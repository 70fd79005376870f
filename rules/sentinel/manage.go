package sentinel

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/glob"
	"kvorum/base/logx"
	"kvorum/base/num"
)

// The requests by which operators change what a Sentinel does. Each method sets the time of the
// machine, and makes the Output ask for a save if it has changed something. The texts of errors are
// replies without the first "-".

var (
	errScriptsDenied = errors.New("ERR Reconfiguration of scripts path is denied for security reasons. " +
		"Check the deny-scripts-reconfig configuration directive in your Sentinel configuration")
	errNoAddress  = errors.New("ERR Invalid IP address or hostname specified")
	errSimulation = errors.New("ERR Unknown failure simulation specified")
)

func replyError(err error) error { return errors.New("ERR " + err.Error()) }

// Monitor begins to watch a master. host is an IP address, or a host name if resolve-hostnames is
// on.
func (m *Machine) Monitor(nowMs int64, name, host string, port, quorum int64) error {
	m.now = max(nowMs, m.now)
	if quorum <= 0 {
		return replyError(errQuorum)
	}
	w, err := m.addWatch(name, host, port, int(quorum))
	if err == errUnresolved {
		return errNoAddress
	}
	if err != nil {
		return replyError(err)
	}
	m.version++
	if m.lastTick != 0 { // else Begin does it: a client may be faster
		m.beginWatch(w)
	}
	m.settle()
	return nil
}

// Identify gives a new Sentinel its run ID.
func (m *Machine) Identify(id string) {
	m.id = id
	m.version++
}

// SaveAgain makes the Output ask for a save although nothing has changed.
func (m *Machine) SaveAgain() { m.version++ }

// Remove forgets a master.
func (m *Machine) Remove(nowMs int64, name string) error {
	m.now = max(nowMs, m.now)
	w := m.watch(name)
	if w == nil {
		return errNoMaster
	}
	m.noticeOf(w, logx.LevelWarning, "-monitor", m.describe(w.master), "")
	if w.isLeading() {
		w.liftFence()
	}
	m.dropWatch(w)
	m.version++
	return nil
}

// Reset forgets the replicas and the other Sentinels of all masters whose names match a pattern, and
// any failover under way. What is there is soon found again. It returns the number of masters.
//
// COMPAT: sentinel-reset: a promotion is not forgotten, nor are working replicas that the master cannot name again.
func (m *Machine) Reset(nowMs int64, pattern string) (count int) {
	m.now = max(nowMs, m.now)
	for _, w := range m.watches {
		if glob.Match([]byte(pattern), []byte(w.Name)) {
			w.reset()
			count++
		}
	}
	m.settle()
	return count
}

func (w *Watch) reset() {
	m := w.machine
	kept := slices.DeleteFunc(w.nodes(), func(n *Node) bool { return !n.outlastsReset() })
	if promoted := w.current(); promoted != w.master { // clients know it already, and the configuration has its epoch
		w.reconfigureRest()
		w.endFailover()
		w.switchMaster(promoted.Addr)
	}

	for _, p := range slices.Clone(w.peers) {
		m.dropPeer(p)
	}
	for _, n := range slices.Clone(w.replicas) {
		n.promoted = false
		if !slices.Contains(kept, n) {
			m.dropNode(n)
		}
	}
	w.failover, w.election, w.VotedFor = failover{}, election{}, ""
	w.master.RunID = ""
	w.master.expect(m.now, false)
	w.master.begin(m.now)
	for _, l := range []*instanceLink{w.master.commands, w.master.messages} {
		// Connect after one tick: an operator who looks at once sees that nothing is known any more.
		m.hangUp(l)
		l.triedAt, l.lostAt = m.now, m.now-4*tickMs
	}
	m.wake(&w.master.timer)
	m.version++
	m.noticeOf(w, logx.LevelWarning, "+reset-master", m.describe(w.master), "")
}

// outlastsReset reports whether a server works, and might not be found again: the master is down, or the roles are changing.
func (n *Node) outlastsReset() bool {
	w := n.watch
	switch {
	case n.health.downSince != 0:
		return false
	case w.current().health.downSince != 0:
		return true
	case w.failover.state >= failoverWaitPromotion:
		return n.commands.open
	}
	return false
}

// Set changes options of a master: words are names and values in turn. Options before a wrong one
// stay changed.
func (m *Machine) Set(nowMs int64, name string, words []string) error {
	m.now = max(nowMs, m.now)
	w := m.watch(name)
	if w == nil {
		return errNoMaster
	}
	for len(words) > 0 {
		option, values := strings.ToLower(words[0]), words[1:]
		count := 1
		if option == "rename-command" {
			count = 2
		}
		if len(values) < count || !slices.Contains(setOptions, option) {
			return fmt.Errorf("ERR Unknown option or number of arguments for SENTINEL SET '%s'", words[0])
		}
		if err := m.setOption(w, option, values); err != nil {
			return err
		}
		m.version++
		shown := strings.Join(words[:1+count], " ")
		if option == "auth-pass" {
			shown = words[0] + " ******"
		}
		m.noticeOf(w, logx.LevelWarning, "+set", m.describe(w.master), shown)
		words = values[count:]
	}
	m.wakeAll()
	m.settle()
	return nil
}

// setOptions are the options of SENTINEL SET.
var setOptions = []string{
	"down-after-milliseconds", "failover-timeout", "parallel-syncs", "notification-script", "client-reconfig-script",
	"auth-pass", "auth-user", "quorum", "rename-command", "master-reboot-down-after-period", "primary-reboot-down-after-period",
	"fast-failover",
}

// setOption changes one option. values begins with its value or values.
func (m *Machine) setOption(w *Watch, option string, values []string) error {
	value := values[0]
	wrong := func(value string) error {
		return fmt.Errorf("ERR Invalid argument '%s' for SENTINEL SET '%s'", value, option)
	}
	n, isNumber := num.ParseInt64([]byte(value))
	positive := isNumber && n > 0
	switch option {
	case "notification-script", "client-reconfig-script":
		if m.settings.DenyScripts {
			return errScriptsDenied
		}
		err := error(nil)
		if option == "notification-script" {
			err = m.setScript(&w.NotifyScript, value, errNotifyScript)
		} else {
			err = m.setScript(&w.ReconfigScript, value, errReconfigScript)
		}
		if err != nil {
			return errors.New("ERR " + strings.TrimSuffix(err.Error(), "."))
		}
		return nil
	case "fast-failover":
		return yesOrNo(&w.FastFailover, value, wrong(value).Error())
	case "auth-pass":
		w.AuthPass = value
		m.dropLinks(w)
		return nil
	case "auth-user":
		w.AuthUser = value
		m.dropLinks(w)
		return nil
	case "rename-command":
		to := values[1]
		if value == "" || to == "" {
			return wrong("")
		}
		from := strings.ToUpper(value)
		delete(w.Renamed, from)
		if !strings.EqualFold(from, to) {
			w.rename(from, to)
		}
		return nil
	case "master-reboot-down-after-period", "primary-reboot-down-after-period":
		if !isNumber || n < 0 {
			return wrong(value)
		}
		w.RebootDownAfter = n
		return nil
	}
	if !positive {
		return wrong(value)
	}
	switch option {
	case "down-after-milliseconds":
		w.DownAfter = n
	case "failover-timeout":
		w.FailoverTimeout = n
	case "parallel-syncs":
		w.ParallelSyncs = int(n)
	case "quorum":
		w.Quorum = int(n)
	}
	return nil
}

// configOptions are the options of SENTINEL CONFIG that the machine holds, in the order of the reply
// to SENTINEL CONFIG GET. The caller handles the option loglevel.
var configOptions = []string{"resolve-hostnames", "announce-hostnames", "announce-ip", "announce-port", "sentinel-user", "sentinel-pass"}

// OptionLogLevel is the option of SENTINEL CONFIG that is a directive of the server.
const OptionLogLevel = "loglevel"

// CheckConfig checks the arguments of SENTINEL CONFIG SET: names and values in turn.
func CheckConfig(words []string) error {
	var seen []string
	for i := 0; i < len(words); i += 2 {
		option := strings.ToLower(words[i])
		switch {
		case option != OptionLogLevel && !slices.Contains(configOptions, option):
			return fmt.Errorf("ERR Invalid argument '%s' to SENTINEL CONFIG SET", words[i])
		case slices.Contains(seen, option):
			return fmt.Errorf("ERR Duplicate argument '%s' to SENTINEL CONFIG SET", words[i])
		case i+1 == len(words):
			return fmt.Errorf("ERR Missing argument '%s' value", words[i])
		case !validConfig(option, words[i+1]):
			return fmt.Errorf("ERR Invalid value '%s' to SENTINEL CONFIG SET '%s'", words[i+1], words[i])
		}
		seen = append(seen, option)
	}
	return nil
}

func validConfig(option, value string) bool {
	switch option {
	case "resolve-hostnames", "announce-hostnames":
		return strings.EqualFold(value, "yes") || strings.EqualFold(value, "no")
	case "announce-port":
		n, ok := num.ParseInt64([]byte(value))
		return ok && n >= 0 && n <= portMax
	case OptionLogLevel:
		return slices.Contains([]string{"debug", "verbose", "notice", "warning", "nothing"}, strings.ToLower(value))
	}
	return true
}

// SetConfig changes settings of the Sentinel. CheckConfig has accepted the words.
func (m *Machine) SetConfig(nowMs int64, words []string) {
	m.now = max(nowMs, m.now)
	login := false
	for i := 0; i+1 < len(words); i += 2 {
		option := strings.ToLower(words[i])
		if set := own[option]; set != nil {
			_ = set(m, words[i+1]) // CheckConfig has accepted the value
		}
		login = login || option == "sentinel-user" || option == "sentinel-pass"
	}
	m.version++
	if login { // log in again, with the new password
		for _, l := range m.peers {
			m.hangUp(l)
		}
	}
	m.wakeAll()
	m.settle()
}

// Config returns the settings that SENTINEL CONFIG GET shows, except loglevel.
func (m *Machine) Config() []Field {
	s := &m.settings
	values := [...]string{yesNo(s.ResolveHostnames), yesNo(s.AnnounceHostnames), s.AnnounceIP, strconv.Itoa(s.AnnouncePort), s.PeerUser, s.PeerPass}
	fields := make([]Field, len(configOptions))
	for i, name := range configOptions {
		fields[i] = Field{name, values[i]}
	}
	return fields
}

// timings returns the periods that SENTINEL DEBUG shows and changes, in the order of the reply.
func (m *Machine) timings() []timingOption {
	t := &m.timing
	return []timingOption{
		{"INFO-PERIOD", &t.InfoPeriod}, {"PING-PERIOD", &t.PingPeriod}, {"ASK-PERIOD", &t.AskPeriod},
		{"PUBLISH-PERIOD", &t.PublishPeriod}, {"DEFAULT-DOWN-AFTER", &t.DownAfter},
		{"DEFAULT-FAILOVER-TIMEOUT", &t.FailoverTimeout}, {"TILT-TRIGGER", &t.TiltTrigger}, {"TILT-PERIOD", &t.TiltPeriod},
		{"SLAVE-RECONF-TIMEOUT", &t.ReconfTimeout}, {"MIN-LINK-RECONNECT-PERIOD", &t.MinReconnect},
		{"ELECTION-TIMEOUT", &t.ElectionTimeout}, {"SCRIPT-MAX-RUNTIME", &t.ScriptMaxRuntime},
		{"SCRIPT-RETRY-DELAY", &t.ScriptRetryDelay},
	}
}

type timingOption struct {
	name string
	ms   *int64
}

// Timing returns the periods that are in force.
func (m *Machine) Timing() Timing { return m.timing }

// Timings returns the periods that SENTINEL DEBUG shows.
func (m *Machine) Timings() []Field {
	var fields []Field
	for _, t := range m.timings() {
		fields = append(fields, Field{t.name, strconv.FormatInt(*t.ms, 10)})
	}
	return fields
}

// Debug changes periods: words are names and milliseconds in turn. Periods before a wrong one stay
// changed.
func (m *Machine) Debug(nowMs int64, words []string) error {
	m.now = max(nowMs, m.now)
	defer m.settle()
	defer m.wakeAll()
	options := m.timings()
	for i := 0; i < len(words); i += 2 {
		at := slices.IndexFunc(options, func(t timingOption) bool { return strings.EqualFold(t.name, words[i]) })
		if at < 0 || i+1 == len(words) {
			return fmt.Errorf("ERR Unknown option or number of arguments for SENTINEL DEBUG '%s'", words[i])
		}
		n, ok := num.ParseInt64([]byte(words[i+1]))
		if !ok || n <= 0 {
			return fmt.Errorf("ERR Invalid argument '%s' for SENTINEL DEBUG '%s'", words[i+1], words[i])
		}
		*options[at].ms = n
	}
	return nil
}

// SimulateFailure makes the process end at certain points of a failover. Without names it never
// does.
func (m *Machine) SimulateFailure(names []string) error {
	m.crash = 0
	for _, name := range names {
		switch strings.ToLower(name) {
		case "crash-after-election":
			m.crash |= crashAfterElection
			m.logLine(logx.LevelWarning, "Failure simulation: this Sentinel will crash after being successfully elected as failover leader")
		case "crash-after-promotion":
			m.crash |= crashAfterPromotion
			m.logLine(logx.LevelWarning, "Failure simulation: this Sentinel will crash after promoting the selected replica to master")
		default:
			return errSimulation
		}
	}
	return nil
}

// CheckQuorum says whether enough Sentinels can be reached to replace a master, and with min-sync-replicas enough members.
func (m *Machine) CheckQuorum(name string) (text string, err error) {
	w := m.watch(name)
	if w == nil {
		return "", errNoMaster
	}
	usable := 1
	var problems, causes []string
	for _, p := range w.peers {
		if p.isUsable() {
			usable++
		} else if p.problem() != "" {
			causes = append(causes, "The Sentinel "+hostPort(m.shown(p.Addr), p.Addr.Port)+" ("+p.RunID+") "+p.problem())
		}
	}
	for _, address := range w.copyAddresses() {
		causes = append(causes, describeCopy(address))
	}
	if usable < w.Quorum {
		problems = append(problems, "Not enough available Sentinels to reach the specified quorum for this master")
	}
	if usable < (len(w.peers)+1)/2+1 {
		problems = append(problems, "Not enough available Sentinels to reach the majority and authorize a failover")
	}
	remarks, noElection := w.groupRemarks()
	if len(problems) > 0 || noElection {
		return "", fmt.Errorf("NOQUORUM %d usable Sentinels. %s", usable, strings.Join(slices.Concat(problems, causes, remarks), ". "))
	}
	text = fmt.Sprintf("OK %d usable Sentinels. Quorum and failover authorization can be reached", usable)
	return strings.Join(append([]string{text}, remarks...), ". "), nil
}
