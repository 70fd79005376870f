package servercmd

import (
	"strconv"
	"strings"

	"kvorum/base/clock"
	"kvorum/base/num"
	"kvorum/command"
)

var debugSpec = &command.Spec{
	Name: "debug", Since: "1.0.0", Group: "server", Complexity: "Depends on subcommand.",
	Summary: "Groups tools for tests and for looking inside the server.",
	Arity:   -2, Flags: command.Admin | command.NoScript | command.Loading | command.Stale,
	SysCmd:  true,
	Mode:    command.Exclusive,
	Guard:   debugGuard,
	Handler: debug,
}

// debugGuard refuses clients to which enable-debug-command does not allow DEBUG.
func debugGuard(h *command.Host, s *command.Session) string {
	if h.Config.DebugAllowed(s) {
		return ""
	}
	return errNoDebug
}

const errNoDebug = `-ERR DEBUG command not allowed. If the enable-debug-command option is set to "local", you can run it from a local connection, otherwise you need to set this option in the configuration file, and then restart the server.`

// tool is one subcommand of DEBUG.
type tool struct {
	name    string // lower case
	usage   string
	help    string
	argsMin int // least number of arguments after the name
	argsMax int // greatest number of arguments after the name; -1: any number
	run     func(*command.Ctx)
}

const anyNumber = -1

// tools returns the subcommands of DEBUG in the order in which its help lists them.
func tools() []tool {
	return []tool{
		{"aof-flush-sleep", "<microseconds>", "Waits before each write to the AOF, for tests.", 1, 1, debugFlushSleep},
		{"change-repl-id", "", "Draws new replication IDs.", 0, 0, debugChangeReplID},
		{"close-cluster-link-on-packet-drop", "<0|1>", "Closes a connection to another node after a packet that DROP-CLUSTER-PACKET-FILTER drops, or leaves it.", 1, 1, debugHangUpOnDrop},
		{"clusterlink", "KILL <TO|FROM|ALL> <node-id>", "Closes the connections to another node of the cluster, from it, or both.", 3, 3, debugClusterLink},
		{"config-rewrite-force-all", "", "Does what CONFIG REWRITE does and writes every directive, also those with their default.", 0, 0, debugRewrite},
		{"digest", "", "Replies a digest of all data: equal for equal data, also Redis's.", 0, 0, debugDigest},
		{"digest-value", "<key> [<key> ...]", "Replies a digest of each value.", 0, anyNumber, debugDigestValue},
		{"drop-cluster-packet-filter", "<type>", "Ignores packets of other nodes that have this type; -1: none, -2: all.", 1, 1, debugDropPackets},
		{"error", "<text>", "Replies the text as an error.", 1, 1, debugError},
		{"htstats", "<dbid> [full]", "Describes the tables of a database.", 1, anyNumber, debugHTStats},
		{"htstats-key", "<key> [full]", "Describes the hash table of a value.", 1, anyNumber, debugHTStatsKey},
		{"listpack", "<key>", "Writes the elements of a listpack to the log file.", 1, 1, debugListpack},
		{"loadaof", "", "Flushes the AOF to disk and reloads the dataset from it.", 0, anyNumber, debugLoadAOF},
		{"log", "<text>", "Writes the text to the log file.", 1, 1, debugLog},
		{"long-from", "<elements>", "Has commands that look at as many elements leave their loops; 0: as always.", 1, 1, debugLongFrom},
		{"memcheck", "", "Compares the blocks of memory in use with those that the data refer to.", 0, 0, debugMemcheck},
		{"object", "<key>", "Describes how a value is stored.", 1, 1, debugObject},
		{"pause-cron", "<0|1>", "Stops the periodic work of the server, or lets it go on.", 1, 1, debugPauseCron},
		{"populate", "<count> [<prefix> [<size>]]", "Makes string keys prefix:0, prefix:1 and so on that do not exist yet.", 1, 3, debugPopulate},
		{"protocol", "<type>", "Replies a value of a type: string, integer, double, bignum, null, array, set, map, attrib, push, verbatim, true, false.", 1, 1, debugProtocol},
		{"quicklist", "<key> [<0|1>]", "Writes the nodes of a quicklist to the log file, with 1 also their elements.", 1, 2, debugQuicklist},
		{"quicklist-packed-threshold", "<size>", "Checks the size; no element of a list needs a node of another kind.", 1, 1, debugPackedThreshold},
		{"reload", "[<option> ...]", "Saves the data to the RDB file, drops them and loads the file. Options: MERGE, NOFLUSH, NOSAVE.", 0, anyNumber, debugReload},
		{"replicate", "<word> [<word> ...]", "Sends the words to the replicas as a command, which they need not be.", 1, anyNumber, debugReplicate},
		{"replybuffer", "<RESIZING|PEAK-RESET-TIME> <value>", "Chooses whether rbs of CLIENT LIST follows the replies (0 or 1), and for how many ms rbp counts, or NEVER for no end, RESET for 5000.", 2, 2, debugReplyBuffer},
		{"set-active-expire", "<0|1>", "Turns the removal of expired keys in the background off or on.", 1, 1, debugActiveExpire},
		{"set-disable-deny-scripts", "<0|1>", "Lets scripts use all commands, or only those made for it.", 1, 1, debugDenyScripts},
		{"set-skip-checksum-validation", "<0|1>", "Skips checksum validation of RDB files and payloads.", 1, 1, debugSkipChecksum},
		{"shift-clock", "<milliseconds>", "Sets the time of this server so far ahead of the machine's, or behind it with a negative number, for tests.", 1, 1, debugShiftClock},
		{"slotmigration", "<PREVENT-PAUSE|PREVENT-FAILOVER> <0|1>", "Stops moves of slots before writes are paused, or before the target takes the slots.", 2, 2, debugSlotMigration},
		{"sleep", "<seconds>", "Stops the whole server for some time, fractions allowed.", 1, 1, debugSleep},
	}
}

// debug finds the subcommand and runs it. The row is exclusive: a subcommand may look at all data.
func debug(c *command.Ctx) {
	n := len(c.Args) - 2
	if n == 0 && c.Is(1, "help") {
		debugHelp(c)
		return
	}
	for _, t := range allTools() {
		if c.Is(1, t.name) && n >= t.argsMin && (n <= t.argsMax || t.argsMax == anyNumber) {
			t.run(c)
			return
		}
	}
	command.UnknownForm(c)
}

func debugHelp(c *command.Ctx) {
	var lines []string
	for _, t := range allTools() {
		lines = append(lines, strings.TrimSpace(strings.ToUpper(t.name)+" "+t.usage), "    "+t.help)
	}
	c.Help(lines...)
}

func debugRewrite(c *command.Ctx) { rewriteFile(c, true) }

// debugError replies an error that error statistics do not count, as in Redis.
func debugError(c *command.Ctx) {
	c.W.RawString("-")
	c.W.RawString(strings.NewReplacer("\r", " ", "\n", " ").Replace(string(c.Args[2])))
	c.W.RawString("\r\n")
}

func debugLog(c *command.Ctx) {
	c.Host.Server.Log("DEBUG LOG: " + string(c.Args[2]))
	c.W.OK()
}

func debugShiftClock(c *command.Ctx) {
	ms, ok := c.Int(2)
	switch {
	case !ok:
	case ms < -clock.ShiftMsMax || ms > clock.ShiftMsMax:
		c.Err("-ERR The clock can be shifted by ten years at most")
	default:
		c.Host.Server.ShiftClock(ms)
		c.Host.Server.Sleep(clock.UsPerMs) // commands read the time once per millisecond
		c.W.OK()
	}
}

func debugMemcheck(c *command.Ctx) {
	if err := c.KS.MemCheck(); err != nil {
		c.Err("-ERR " + err.Error())
		return
	}
	c.W.OK()
}

// debugPackedThreshold only checks its argument. In Redis it is the size from which on an element
// of a list gets a node that is no listpack; here every node is a listpack.
func debugPackedThreshold(c *command.Ctx) {
	const sizeMax = 4<<30 - 1<<20
	n, ok := num.ParseMemory(c.Args[2])
	if !ok || n > sizeMax {
		c.Err("-ERR argument must be a memory value bigger than 1 and smaller than 4gb")
		return
	}
	c.W.OK()
}

func debugDenyScripts(c *command.Ctx) {
	c.World.AllowInScripts(leadingInt(c.Args[2]) != 0)
	c.W.OK()
}

func debugLongFrom(c *command.Ctx) {
	c.World.SetLongFrom(int(leadingInt(c.Args[2])))
	c.W.OK()
}

func debugActiveExpire(c *command.Ctx) {
	c.Host.Server.SetActiveExpire(leadingInt(c.Args[2]) != 0)
	c.W.OK()
}

// leadingInt reads the digits at the start of a text as C's atoi does; without digits it returns 0.
func leadingInt(b []byte) int64 {
	end := 0
	for end < len(b) && (b[end] >= '0' && b[end] <= '9' || end == 0 && b[end] == '-') {
		end++
	}
	n, err := strconv.ParseInt(string(b[:end]), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// debugSleep stops the whole server: the row is exclusive. Text that is no number counts as 0.
func debugSleep(c *command.Ctx) {
	if seconds, ok := num.ParseFloat(c.Args[2]); ok && seconds > 0 {
		c.Host.Server.Sleep(int64(seconds * clock.UsPerSec))
	}
	c.W.OK()
}
