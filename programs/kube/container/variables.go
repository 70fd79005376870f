package container

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/quote"
	"kvorum/base/vfs"
	"kvorum/config"
	"kvorum/programs/kube/health"
)

// Bitnami's variables are named here without REDIS_ or VALKEY_ before them, and without _FILE behind them.

// directives are the variables whose value is that of one directive.
var directives = []struct{ variable, directive string }{
	{"PASSWORD", "requirepass"}, {"MASTER_PASSWORD", "masterauth"}, {"ACLFILE", "aclfile"}, {"AOF_ENABLED", "appendonly"},
	{"IO_THREADS", "io-threads"}, {"IO_THREADS_DO_READS", "io-threads-do-reads"},
	{"REPLICA_IP", "replica-announce-ip"}, {"REPLICA_PORT", "replica-announce-port"},
	{"CLUSTER_ANNOUNCE_IP", "cluster-announce-ip"}, {"CLUSTER_ANNOUNCE_PORT", "cluster-announce-port"},
	{"CLUSTER_ANNOUNCE_BUS_PORT", "cluster-announce-bus-port"}, {"CLUSTER_ANNOUNCE_HOSTNAME", "cluster-announce-hostname"},
	{"CLUSTER_PREFERRED_ENDPOINT_TYPE", "cluster-preferred-endpoint-type"},
}

// tlsDirectives are the variables for one directive each that count only with TLS_ENABLED.
var tlsDirectives = []struct{ variable, directive string }{
	{"TLS_CERT_FILE", "tls-cert-file"}, {"TLS_KEY_FILE", "tls-key-file"}, {"TLS_KEY_FILE_PASS", "tls-key-file-pass"},
	{"TLS_CA_FILE", "tls-ca-cert-file"}, {"TLS_CA_DIR", "tls-ca-cert-dir"}, {"TLS_DH_PARAMS_FILE", "tls-dh-params-file"},
	{"TLS_AUTH_CLIENTS", "tls-auth-clients"},
}

// otherVariables are further variables that show that a container was written for Bitnami's image.
var otherVariables = []string{"PORT_NUMBER", "DISABLE_COMMANDS", "REPLICATION_MODE", "RDB_POLICY", "RDB_POLICY_DISABLED",
	"TLS_ENABLED", "NODES", "OVERRIDES_FILE", "ALLOW_REMOTE_CONNECTIONS"}

// lookup returns the full name under which a variable is set, "" if it is not set or empty.
func lookup(name string) (full string, inFile bool) {
	for _, full := range []string{"REDIS_" + name, "VALKEY_" + strings.Replace(name, "MASTER", "PRIMARY", 1), "VALKEY_" + name} {
		if os.Getenv(full+"_FILE") != "" {
			return full + "_FILE", true
		}
		if os.Getenv(full) != "" && !isServiceLink(full) {
			return full, false
		}
	}
	return "", false
}

// isServiceLink reports whether a variable is one that Kubernetes makes for each service of the namespace, and Docker for each link: the
// service redis-replica gives REDIS_REPLICA_PORT=tcp://10.0.0.1:6379. None of their other variables has the name of a setting.
func isServiceLink(full string) bool {
	protocol, _, isURL := strings.Cut(os.Getenv(full), "://")
	return isURL && strings.HasSuffix(full, "_PORT") && slices.Contains([]string{"tcp", "udp", "sctp"}, protocol)
}

// Variable returns the value of one of Bitnami's variables, such as "PASSWORD": that of REDIS_PASSWORD or VALKEY_PASSWORD, or
// the text of the file that REDIS_PASSWORD_FILE names. It is "" if the variable is not set.
func Variable(name string) (string, error) {
	full, inFile := lookup(name)
	if !inFile {
		return os.Getenv(full), nil
	}
	text, err := os.ReadFile(os.Getenv(full))
	if err != nil {
		return "", fmt.Errorf("%s: %w", full, err)
	}
	return strings.TrimRight(string(text), "\r\n"), nil
}

// firstBitnamiVariable returns the full name of one of Bitnami's variables that is set, "" if none is. It leaves out DATA_DIR,
// which has an effect with any command.
func firstBitnamiVariable() string {
	names := slices.Clone(otherVariables)
	for _, row := range directives {
		names = append(names, row.variable)
	}
	for _, name := range names {
		if full, _ := lookup(name); full != "" {
			return full
		}
	}
	for _, full := range []string{"ALLOW_EMPTY_PASSWORD", "REDIS_EXTRA_FLAGS"} { // Valkey's official image has VALKEY_EXTRA_FLAGS, too
		if os.Getenv(full) != "" {
			return full
		}
	}
	return ""
}

// mounted returns the path of the first of some files that is in the directory for configurations of Bitnami's images, else "".
func mounted(names ...string) string {
	for _, product := range []string{"redis", "valkey"} {
		for _, name := range names {
			path := "/opt/bitnami/" + product + "/mounted-etc/" + name
			if _, err := os.Stat(path); err == nil {
				return path
			}
		}
	}
	return ""
}

// resemblesBitnami reports whether the container has a variable, a volume or a file of Bitnami's images.
func resemblesBitnami() bool {
	dataDir, _ := lookup("DATA_DIR")
	return firstBitnamiVariable() != "" || dataDir != "" || bitnamiDir() != "" || mounted("redis.conf", "valkey.conf", "overrides.conf") != ""
}

// bitnamiArgs returns the arguments of the server: the mounted files, the words of EXTRA_FLAGS, and those of the command.
func bitnamiArgs(flags []string) (args []string, err error) {
	if file := mounted("redis.conf", "valkey.conf"); file != "" {
		args = append(args, file)
	}
	overrides := cmp.Or(os.Getenv("REDIS_OVERRIDES_FILE"), os.Getenv("VALKEY_OVERRIDES_FILE"), mounted("overrides.conf"))
	if overrides != "" {
		args = append(args, "--include", overrides)
	}
	if len(args) > 0 { // the file in Bitnami's images, which people copy and edit, has yes
		args = append(args, "--daemonize", "no")
	}
	extra, err := Variable("EXTRA_FLAGS")
	words, ok := quote.Words(extra)
	if !ok {
		return nil, errors.New("REDIS_EXTRA_FLAGS has a quotation mark that is not closed")
	}
	return slices.Concat(args, words, flags), err
}

// withOwnConfig replaces the mounted configuration file among the server's arguments by a copy, as Bitnami's images do. Other containers
// may share the file, and must not get the replicaof that a Sentinel's CONFIG REWRITE saves.
func withOwnConfig(args []string) []string {
	file := mounted("redis.conf", "valkey.conf")
	if file == "" {
		return args
	}
	// This directory is writable also where the container's root is not. Containers may share it, so the name is unique.
	own, err := vfs.WriteTemp("/dev/shm", "kvorum-*.conf", 0o600, func(f *os.File) error {
		text, err := os.ReadFile(file)
		if err == nil {
			_, err = f.Write(text)
		}
		return err
	})
	if err != nil { // the server reports a file that it cannot read
		return slices.Concat([]string{"--include"}, args)
	}
	return slices.Concat([]string{own}, args[1:])
}

// Variable returns the value of one of Bitnami's variables. A file that cannot be read stops the start.
func (s *Setup) Variable(name string) string {
	value, err := Variable(name)
	s.Fail(err)
	return value
}

// yesOrNo returns the spellings of truth that Bitnami's variables have as yes and no, and other texts as they are.
func yesOrNo(value string) string {
	switch strings.ToLower(value) {
	case "yes", "true", "1":
		return "yes"
	case "no", "false", "0":
		return "no"
	}
	return value
}

// is returns the truth in a variable, or the default if the variable is not set.
func (s *Setup) is(name string, byDefault bool) bool {
	value := yesOrNo(s.Variable(name))
	if value != "" && value != "yes" && value != "no" {
		full, _ := lookup(name)
		s.Fail(fmt.Errorf("%s is %q, and must be yes or no", full, value))
	}
	return value == "yes" || value == "" && byDefault
}

// number returns the number in a variable, or the default if the variable is not set.
func (s *Setup) number(name string, byDefault int) int {
	value := s.Variable(name)
	if value == "" {
		return byDefault
	}
	n, err := strconv.ParseUint(value, 10, 16)
	if err != nil {
		full, _ := lookup(name)
		s.Fail(fmt.Errorf("%s is %q, and must be a number from 0 to 65535", full, value))
	}
	return int(n)
}

// from gives a directive the words that a variable stands for, unless the configuration has the directive.
func (s *Setup) from(variable, directive string, words ...string) {
	full, _ := lookup(variable)
	if s.err != nil || full == "" {
		return
	}
	if s.Config.IsSet(directive) {
		s.Log.Noticef("The variable %s has no effect: the configuration sets %s.", full, directive)
		return
	}
	s.Add(directive, words...)
	var wrong *config.LoadError
	if errors.As(s.err, &wrong) {
		s.err = fmt.Errorf("%s does not fit the directive %s: %s", full, directive, wrong.Problem)
	}
}

// Variables adds the directives that Bitnami's variables stand for, except replicaof.
func (s *Setup) Variables() {
	rows := directives
	port := strconv.Itoa(s.number("PORT_NUMBER", defaultPort))
	if s.is("TLS_ENABLED", false) {
		rows = slices.Concat(rows, tlsDirectives)
		tlsPort := strconv.Itoa(s.number("TLS_PORT_NUMBER", defaultPort))
		s.Default("tls-port", tlsPort)
		s.Default("tls-replication", "yes")
		s.Default("tls-cluster", "yes")
		if port == tlsPort || port == strconv.Itoa(defaultPort) { // only a port that was chosen stays open without TLS
			s.Default("port", "0")
		} else {
			s.from("PORT_NUMBER", "port", port)
		}
	} else {
		s.from("PORT_NUMBER", "port", port)
	}
	for _, row := range rows {
		value := s.Variable(row.variable)
		if d, _ := config.Lookup(row.directive); d.Kind == config.KindBool || d.Kind == config.KindEnum {
			value = yesOrNo(value)
		}
		s.from(row.variable, row.directive, value)
	}
	if password := s.Config.String("requirepass"); password != "" {
		s.Default("masterauth", password) // each server may become a replica, and a master asks its replicas for lost writes
	}
	if policy := s.Variable("RDB_POLICY"); s.is("RDB_POLICY_DISABLED", false) && policy == "" {
		s.from("RDB_POLICY_DISABLED", "save", "")
	} else {
		s.from("RDB_POLICY", "save", strings.Fields(strings.ReplaceAll(policy, "#", " "))...)
	}
	if !s.is("ALLOW_REMOTE_CONNECTIONS", true) {
		s.from("ALLOW_REMOTE_CONNECTIONS", "bind", "127.0.0.1", "-::1")
	}
	for name := range strings.FieldsFuncSeq(s.Variable("DISABLE_COMMANDS"), func(r rune) bool { return r == ',' || r == ' ' }) {
		s.Add("rename-command", name, "")
	}
}

// Access returns how the other servers of the deployment let this one in.
func (s *Setup) Access() health.Access {
	a := health.AccessOf(s.Config)
	if password := s.Config.String("masterauth"); password != "" {
		a.User, a.Password = s.Config.String("masteruser"), password
	}
	return a
}
