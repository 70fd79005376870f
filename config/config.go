package config

import (
	"slices"
	"strconv"

	"kvorum/base/capability"
	"kvorum/base/nodeinfo"
)

// Options are what a Config asks of its surroundings. Every field may be nil
// or empty.
type Options struct {
	// Dir is the working directory at start, absolute.
	Dir string
	// Chdir makes path (perhaps relative to the current one) the working
	// directory and returns it as an absolute path. Its error's text is shown
	// to the user as it is. It is called during Load, Set and the rollback of
	// a Set. Nil: the text itself is kept.
	Chdir func(path string) (abs string, err error)
	// Warn takes a line for the log at level warning.
	Warn func(text string)
}

// Config holds a value for every directive. See the package comment for the
// lock it needs.
type Config struct {
	View
	opt   Options
	hooks []hook // in the order of registration, but those of AfterAnyChange last

	savePointsLoaded bool // a save directive of a file replaced the defaults

	// presets are the values that arguments of loadmodule put in the place of defaults, by row.
	presets map[int]value

	// covered are the server's own values of the rows that have a shared one (SetContext.Shared).
	covered map[int]value
}

// View reads the values of all directives by name: in a Config those in force, in a Snapshot those
// of one moment, which never change.
type View struct {
	values []value // by row
	isSet  []bool  // by row: given by a file, the command line or Set
	reads  []bool  // by row: read by the hook that runs now; nil while none runs
}

// Snapshot returns a copy of all values, which any goroutine may read.
func (c *Config) Snapshot() *View {
	for row := range c.reads {
		c.reads[row] = true
	}
	return &View{values: slices.Clone(c.values), isSet: slices.Clone(c.isSet)}
}

// A value is the parsed form of any kind. Which fields are used depends on
// the kind; unused ones are zero, so that equal values compare equal.
type value struct {
	num   int64    // bool, numbers (percent as a negative number), enums, event classes
	str   string   // string, dir
	words []string // canonical words of save, output limits, oom values, bind, percentiles; host and port of replicaof
}

func (v value) equal(w value) bool {
	return v.num == w.num && v.str == w.str && slices.Equal(v.words, w.words)
}

// New returns a Config that holds the defaults.
func New(opt Options) *Config {
	c := &Config{
		View:    View{values: slices.Clone(defaults), isSet: make([]bool, len(table))},
		opt:     opt,
		covered: map[int]value{},
	}
	c.values[mustRow("dir", KindDir)] = value{str: opt.Dir}
	return c
}

// at returns the value of a row. Every getter reads through at, so that the running hook follows the row.
func (v *View) at(row int) value {
	v.note(row)
	return v.values[row]
}

// named returns the value of a directive that is of one of the kinds.
func (v *View) named(name string, kinds ...Kind) value { return v.at(mustRow(name, kinds...)) }

// note tells the hook that runs now, if one does, that it has read a row.
func (v *View) note(row int) {
	if v.reads != nil {
		v.reads[row] = true
	}
}

// Bool returns the value of a KindBool directive.
func (v *View) Bool(name string) bool { return v.named(name, KindBool).num != 0 }

// Int returns the value of a KindInt or KindOctal directive, or of a
// KindMemory one that fits (one that does not is reported as the largest).
func (v *View) Int(name string) int64 {
	row := mustRow(name, KindInt, KindOctal, KindMemory)
	n := v.at(row).num
	if n < 0 && table[row].Flags&Unsigned != 0 {
		return 1<<63 - 1
	}
	return n
}

// Memory returns the value of a KindMemory directive in bytes.
func (v *View) Memory(name string) uint64 { return uint64(v.named(name, KindMemory).num) }

// MemoryOrPercent returns the value of a KindMemoryOrPercent directive: bytes,
// or percent with bytes 0.
func (v *View) MemoryOrPercent(name string) (bytes uint64, percent int) {
	n := v.named(name, KindMemoryOrPercent).num
	if n < 0 {
		return 0, int(-n)
	}
	return uint64(n), 0
}

// Enum returns the word of a KindEnum directive, or the or-ed Bits' words of
// a KindEnumSet one, as CONFIG GET shows them.
func (v *View) Enum(name string) string {
	row := mustRow(name, KindEnum, KindEnumSet)
	return enumText(&table[row], v.at(row).num)
}

// EnumBits returns the Bits of a KindEnum or KindEnumSet directive.
func (v *View) EnumBits(name string) int64 {
	return v.named(name, KindEnum, KindEnumSet).num
}

// String returns the value of a KindString directive or of dir.
func (v *View) String(name string) string {
	return v.named(name, KindString, KindDir).str
}

// CompatibleWith returns the version of Redis that must be able to take all data over, as 100 times its first number plus
// the second one: 702 is Redis 7.2. 0 stands for the newest version.
func (v *View) CompatibleWith() int { return int(v.EnumBits("compatible-with")) }

// AnnouncedVersion returns announce-version in the form of CompatibleWith: 702 is 7.2.4.
func (v *View) AnnouncedVersion() int {
	return capability.Parse(nodeinfo.Redis, v.String("announce-version")).Release
}

// RDBVersion returns the version of the RDB format in which files and payloads are written: rdb-version, or the newest one
// that the server of compatible-with can read.
func (v *View) RDBVersion() int {
	version := int(v.Int("rdb-version"))
	if release := v.CompatibleWith(); release != 0 {
		return min(version, capability.CompatibleWith(release).RDBVersion())
	}
	return version
}

// Bind returns the addresses to listen on. One may begin with "-": it is
// optional. The slice is borrowed: read only.
func (v *View) Bind() []string { return v.named("bind", KindBind).words }

// ReplicaOf returns the master to replicate from; ok is false for a master.
func (v *View) ReplicaOf() (host string, port int, ok bool) {
	w := v.named("replicaof", KindReplicaOf).words
	if len(w) == 0 {
		return "", 0, false
	}
	return w[0], int(number(w[1])), true
}

// RestoreGuard returns the name of the file in dir that exists while kvorum restore exchanges the files of the server whose RDB file is
// called dbfilename. These files do not belong together meanwhile, so the server does not start.
func RestoreGuard(dbfilename string) string { return dbfilename + ".restore-in-progress" }

// A SavePoint asks for a snapshot when Changes writes happened in Seconds.
type SavePoint struct {
	Seconds int64
	Changes int64
}

// SavePoints returns the save directive's pairs in their order.
func (v *View) SavePoints() []SavePoint {
	w := v.named("save", KindSave).words
	points := make([]SavePoint, 0, len(w)/2)
	for i := 0; i+1 < len(w); i += 2 {
		points = append(points, SavePoint{Seconds: number(w[i]), Changes: number(w[i+1])})
	}
	return points
}

// An OutputLimit bounds the replies queued for clients of one class: at once
// from HardBytes on, or when SoftBytes is exceeded for SoftSeconds. Zero
// bytes means no limit.
type OutputLimit struct {
	HardBytes   uint64
	SoftBytes   uint64
	SoftSeconds int64
}

// OutputClass is a class of clients of client-output-buffer-limit.
type OutputClass int

// The client classes, in the order CONFIG GET shows them.
const (
	ClassNormal OutputClass = iota
	ClassReplica
	ClassPubSub
	ClassCount
)

// String returns the name of the class in CONFIG GET.
func (c OutputClass) String() string { return outputClassNames[c] }

// OutputLimits returns client-output-buffer-limit.
func (v *View) OutputLimits() (limits [ClassCount]OutputLimit) {
	w := v.named("client-output-buffer-limit", KindOutputLimits).words
	for i := range limits {
		limits[i] = OutputLimit{
			HardBytes:   unsigned(w[3*i]),
			SoftBytes:   unsigned(w[3*i+1]),
			SoftSeconds: number(w[3*i+2]),
		}
	}
	return limits
}

// OOMScoreValues returns oom-score-adj-values: master, replica, child.
func (v *View) OOMScoreValues() (scores [3]int) {
	w := v.named("oom-score-adj-values", KindOOMValues).words
	for i := range scores {
		scores[i] = int(number(w[i]))
	}
	return scores
}

// NotifyEvents returns the classes of notify-keyspace-events.
func (v *View) NotifyEvents() Events {
	return Events(v.named("notify-keyspace-events", KindNotifyEvents).num)
}

// Percentiles returns latency-tracking-info-percentiles, each in 0..100.
func (v *View) Percentiles() []float64 {
	w := v.named("latency-tracking-info-percentiles", KindPercentiles).words
	out := make([]float64, len(w))
	for i := range w {
		out[i], _ = parseDouble(w[i]) // canonical words parse (I1)
	}
	return out
}

// IsSet reports whether a file, the command line or Set gave the directive a
// value, be it the default one.
func (v *View) IsSet(name string) bool {
	e, ok := lookup(name)
	if !ok {
		unknownName(name)
	}
	v.note(e.row)
	return v.isSet[e.row]
}

// SetPidFile records the path of a pid file that the server has chosen itself.
func (c *Config) SetPidFile(path string) { c.values[mustRow("pidfile", KindString)] = value{str: path} }

// SetReplicaOf records that the server now replicates from host and port, or
// from nobody if host is "" (what REPLICAOF and a failover do at run time), so
// that Get and Rewrite tell the truth. No hook runs.
func (c *Config) SetReplicaOf(host string, port int) {
	v := value{}
	if host != "" {
		v.words = []string{host, strconv.Itoa(port)}
	}
	c.values[mustRow("replicaof", KindReplicaOf)] = v
}

// Ineffective yields, in table order, the rows that the server does not act
// on although their value is not the default. The server logs them once.
func (c *Config) Ineffective(yield func(*Directive) bool) {
	for _, i := range ineffectiveRows {
		if !c.at(i).equal(defaults[i]) && !yield(&table[i]) {
			return
		}
	}
}

// ineffectiveRows are the indexes of the rows that the server does not act on.
var ineffectiveRows = func() (rows []int) {
	for i := range table {
		if !table[i].Effective() {
			rows = append(rows, i)
		}
	}
	return rows
}()

func (c *Config) warn(text string) {
	if c.opt.Warn != nil {
		c.opt.Warn(text)
	}
}
