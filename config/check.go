package config

import (
	"net/netip"
	"slices"
	"strings"

	"kvorum/base/ascii"
)

// Words of enums, in the order in which errors list them. Bits are the
// package's own numbers; only for shutdownWords do they combine.
var (
	protectedActions  = []EnumValue{{"no", ActionNo}, {"yes", ActionYes}, {"local", ActionLocal}}
	authClients       = []EnumValue{{"no", 0}, {"yes", 1}, {"optional", 2}}
	ioUringModes      = enumOf("no", "yes", "auto")
	supervisors       = []EnumValue{{"upstart", 3}, {"systemd", 2}, {"auto", 1}, {"no", 0}}
	logLevels         = []EnumValue{{"debug", 0}, {"verbose", 1}, {"notice", 2}, {"warning", 3}, {"nothing", 4}}
	logFormats        = enumOf("legacy", "logfmt", "json")
	logTimeFormats    = enumOf("legacy", "iso8601", "milliseconds")
	syslogFacilities  = enumOf("user", "local0", "local1", "local2", "local3", "local4", "local5", "local6", "local7")
	aclPubsubDefaults = enumOf("allchannels", "resetchannels")
	shutdownWords     = []EnumValue{{"default", 0}, {"save", ShutdownSave}, {"nosave", ShutdownNoSave}, {"now", ShutdownNow}, {"force", ShutdownForce}, {"failover", ShutdownFailover}, {"safe", ShutdownSafe}}
	oomScoreModes     = []EnumValue{{"no", 0}, {"yes", 1}, {"relative", 1}, {"absolute", 2}}
	evictionPolicies  = enumOf("volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl",
		"allkeys-lru", "allkeys-lfu", "allkeys-random", "noeviction", "volatile-lrm", "allkeys-lrm")
	sanitizeModes     = enumOf("no", "yes", "clients")
	fsyncModes        = enumOf("everysec", "always", "no")
	disklessLoads     = enumOf("disabled", "on-empty-db", "swapdb", "flush-before-load", "flushdb")
	propagationErrors = enumOf("ignore", "panic", "panic-on-replicas")
	slotStats         = []EnumValue{{"no", 0}, {"yes", SlotStatsCPU | SlotStatsNet | SlotStatsMem}, {"cpu", SlotStatsCPU}, {"net", SlotStatsNet}, {"mem", SlotStatsMem}}
	endpointTypes     = enumOf("ip", "hostname", "unknown-endpoint")
)

// Bits of enable-debug-command, enable-protected-configs and
// enable-module-command.
const (
	ActionNo    = 0 // nobody
	ActionYes   = 1 // everybody
	ActionLocal = 2 // clients connected from this machine
)

// Bits of shutdown-on-sigint and shutdown-on-sigterm.
const (
	ShutdownSave     = 1 << iota // save even without save points
	ShutdownNoSave               // do not save
	ShutdownNow                  // do not wait for replicas
	ShutdownForce                // go on after errors
	ShutdownFailover             // a master lets a replica take over first
	ShutdownSafe                 // a master of a cluster does not exit while it has slots
)

// Bits of cluster-slot-stats-enabled.
const (
	SlotStatsCPU = 1 << iota // count the time of commands
	SlotStatsNet             // count the bytes of requests and replies
	SlotStatsMem             // no effect: memory is not counted by slot
)

func enumOf(names ...string) []EnumValue {
	values := make([]EnumValue, len(names))
	for i, name := range names {
		values[i] = EnumValue{Name: name, Bits: int64(i)}
	}
	return values
}

// checkVersion accepts what client libraries can parse as a version: three numbers.
func checkVersion(s string) (problem string) {
	parts := strings.Split(s, ".")
	if len(parts) != 3 || slices.ContainsFunc(parts, func(p string) bool { return p == "" || len(p) > 3 || strings.Trim(p, "0123456789") != "" }) {
		return "announce-version must be three numbers with dots between them, such as 7.4.0"
	}
	return ""
}

func validShutdown(bits int64) (problem string) {
	if bits&ShutdownSave != 0 && bits&ShutdownNoSave != 0 {
		return "shutdown options SAVE and NOSAVE can't be used simultaneously"
	}
	return ""
}

// clampHz keeps the frequency in the range in use; any number is accepted.
func clampHz(n int64) int64 {
	const hzMin, hzMax = 1, 500
	return min(max(n, hzMin), hzMax)
}

// clampWatchdog keeps the period of the watchdog, in milliseconds, long enough that ordinary work
// does not set the watchdog off: at least two rounds of Redis's timer, which by default fires ten
// times a second. 0 is off.
func clampWatchdog(n int64) int64 {
	const periodMsMin = 200
	if n == 0 {
		return 0
	}
	return max(n, periodMsMin)
}

// checkLocale accepts the locales whose order is that of bytes, which is how text
// is compared.
func checkLocale(s string) (problem string) {
	switch ascii.CString(s) {
	case "", "C", "POSIX", "C.UTF-8", "C.utf8":
		return ""
	}
	return "Invalid locale name: SORT compares text by its bytes, as the locale C does, and knows no other"
}

func isPath(s string) bool { return strings.ContainsAny(s, `/\`) }

func validRDBVersion(n int64) (problem string) {
	if n > 11 && n != 80 {
		return "argument must be 9, 10, 11 or 80"
	}
	return ""
}

func checkDBFilename(s string) (problem string) {
	s = ascii.CString(s)
	if isPath(s) {
		return "dbfilename can't be a path, just a filename"
	}
	return ""
}

func checkAppendFilename(s string) (problem string) {
	s = ascii.CString(s)
	switch {
	case s == "":
		return "appendfilename can't be empty"
	case isPath(s):
		return "appendfilename can't be a path, just a filename"
	}
	return ""
}

func checkAppendDirname(s string) (problem string) {
	s = ascii.CString(s)
	switch {
	case s == "":
		return "appenddirname can't be empty"
	case isPath(s):
		return "appenddirname can't be a path, just a dirname"
	}
	return ""
}

// checkAnnouncedIP refuses what has no room in a packet of the cluster: others would get a part of the name.
//
// COMPAT: cluster-announced-name: Redis cuts the name.
func checkAnnouncedIP(s string) (problem string) {
	const addressBytesMax = 45
	if len(s) > addressBytesMax {
		return "cluster-announce-ip can have at most 45 characters: for a longer name use cluster-announce-hostname and cluster-preferred-endpoint-type hostname"
	}
	return ""
}

func checkIPv4(s string) (problem string) {
	ip, err := netip.ParseAddr(s)
	if s != "" && (err != nil || !ip.Is4()) {
		return "Invalid IPv4 address"
	}
	return ""
}

func checkIPv6(s string) (problem string) {
	ip, err := netip.ParseAddr(s)
	if s != "" && (err != nil || !ip.Is6() || ip.Zone() != "") {
		return "Invalid IPv6 address"
	}
	return ""
}

func checkHostname(s string) (problem string) {
	s = ascii.CString(s)
	const hostnameBytesMax = 255
	if len(s) > hostnameBytesMax {
		return "Hostnames must be less than 256 characters"
	}
	for i := 0; i < len(s); i++ {
		if c := s[i]; !isAlnum(c) && c != '-' && c != '.' {
			return "Hostnames may only contain alphanumeric characters, hyphens or dots"
		}
	}
	return ""
}

func checkNodename(s string) (problem string) {
	// In the cluster's state file these characters would be taken for separators.
	if strings.ContainsAny(s, "!#$%&()*+:;<>?@[]^{|}~\x00") {
		return "Announced human node name contained invalid character"
	}
	return ""
}

func isAlnum(c byte) bool {
	return c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
}

// ExpandTitle fills the variables of a process title: {name}, with "{{" for
// a brace. ok is false if a variable is not closed or variable refuses it.
func ExpandTitle(template string, variable func(name string) (string, bool)) (title string, ok bool) {
	var b strings.Builder
	for template != "" {
		before, rest, found := strings.Cut(template, "{")
		b.WriteString(before)
		if !found {
			break
		}
		if strings.HasPrefix(rest, "{") {
			b.WriteByte('{')
			template = rest[1:]
			continue
		}
		name, after, closed := strings.Cut(rest, "}")
		if !closed {
			return "", false
		}
		value, known := variable(name)
		if !known {
			return "", false
		}
		b.WriteString(value)
		template = after
	}
	return strings.Trim(b.String(), " "), true
}

func checkTitleTemplate(s string) (problem string) {
	s = ascii.CString(s)
	title, ok := ExpandTitle(s, func(name string) (string, bool) {
		switch name {
		case "title", "server-mode":
			return "", true
		case "listen-addr", "config-file", "port", "tls-port", "unixsocket":
			return "x", true
		}
		return "", false
	})
	if !ok || title == "" {
		return "template format is invalid or contains unknown variables"
	}
	return ""
}

// checkPhysicalHost admits host names and IP addresses.
func checkPhysicalHost(name string) string {
	const sizeMax = 255
	if len(name) > sizeMax || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "The name may have at most 255 printable ASCII characters, and no spaces"
	}
	return ""
}

func checkSite(name string) string {
	const sizeMax, allowed = 64, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_."
	if len(name) > sizeMax || strings.Trim(name, allowed) != "" {
		return "The name may have at most 64 letters, digits, hyphens, underscores and dots"
	}
	return ""
}
