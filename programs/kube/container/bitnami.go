package container

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/bootstrap"
	"kvorum/client/topology"
	"kvorum/process"
	"kvorum/programs/kube/health"
)

const (
	defaultPort         = 6379
	defaultSentinelPort = 26379
	sentinelWaitMax     = time.Minute // how long a replica asks the Sentinel for its master before the start fails
	sentinelAskEvery    = 500 * time.Millisecond
)

var errEmptyPassword = errors.New("REDIS_PASSWORD is empty. Set it, or set ALLOW_EMPTY_PASSWORD=yes for a server without authentication")

// bitnami completes the configuration as Bitnami's images do.
func (s *Setup) bitnami() error {
	s.Variables()
	if s.err != nil {
		return s.err
	}
	cfg := s.Config
	if cfg.String("requirepass") == "" && cfg.String("aclfile") == "" && yesOrNo(os.Getenv("ALLOW_EMPTY_PASSWORD")) != "yes" {
		return errEmptyPassword
	}
	if mounted("redis.conf", "valkey.conf") == "" { // such a file replaces Bitnami's defaults
		if !cfg.IsSet("appendonly") {
			if err := s.checkDefaultAOF(); err != nil {
				return err
			}
			s.Add("appendonly", "yes")
			s.Log.Noticef("The container has a variable, a volume or a file of Bitnami's images, so appendonly is yes, as in them.")
		}
		if cfg.Bool("appendonly") && !s.isOfficialDir() { // the official images load only the RDB file
			s.Default("save", "")
		} else if !cfg.Bool("appendonly") && !cfg.IsSet("save") {
			s.Log.Warningf("Unlike Bitnami's image, this server takes snapshots, so a crash brings back the keys that were deleted since the " +
				"last one. For no persistence, stop it, delete its RDB file, and set REDIS_RDB_POLICY_DISABLED=yes.")
		}
		for _, file := range existing("/opt/bitnami", "redis/etc/redis.conf", "valkey/etc/valkey.conf") {
			s.Log.Warningf("%s is not read, so the server may not find its data. Mount the file in mounted-etc instead.", file)
		}
	}
	s.logDir()
	s.keepNewerSnapshot()
	s.warnOfVariablesBesideFile()
	s.Defaults()
	switch mode := s.Variable("REPLICATION_MODE"); mode {
	case "", "master", "primary":
	case "slave", "replica":
		s.follow()
	default:
		return fmt.Errorf("REDIS_REPLICATION_MODE is %q, and must be master, slave or replica", mode)
	}
	if nodes := s.Variable("NODES"); nodes != "" {
		s.joinCluster(strings.FieldsFunc(nodes, func(r rune) bool { return strings.ContainsRune(" ,;", r) }))
	}
	s.ForgetRole() // also without REPLICATION_MODE, which the master of such replicas need not have
	return nil
}

// warnOfVariablesBesideFile names the variables of replication and persistence that apply beside a mounted configuration. Bitnami's
// images ignore them then, so they may be left from earlier times.
func (s *Setup) warnOfVariablesBesideFile() {
	file := mounted("redis.conf", "valkey.conf")
	for _, variable := range []string{"REPLICATION_MODE", "AOF_ENABLED", "RDB_POLICY", "RDB_POLICY_DISABLED"} {
		if name, _ := lookup(variable); name != "" && file != "" {
			s.Log.Warningf("The variable %s applies unless %s sets its directive. Bitnami's image would ignore it.", name, file)
		}
	}
}

// follow makes the server a replica. The variables name its master, or a Sentinel that knows the master.
func (s *Setup) follow() {
	host, port := s.Variable("MASTER_HOST"), strconv.Itoa(s.number("MASTER_PORT_NUMBER", defaultPort))
	if sentinel := s.Variable("SENTINEL_HOST"); sentinel != "" {
		a, name := s.Access(), s.Variable("SENTINEL_MASTER_NAME")
		a.Port = s.number("SENTINEL_PORT_NUMBER", defaultSentinelPort)
		if name == "" {
			s.Fail(errors.New("REDIS_SENTINEL_HOST needs REDIS_SENTINEL_MASTER_NAME"))
		}
		if password := s.Variable("SENTINEL_PASSWORD"); password != "" {
			a.User, a.Password = "", password
		}
		var err error
		answers := func() bool { host, port, err = askForMaster(a, sentinel, name); return err == nil }
		if s.err == nil && !process.Until(context.Background(), sentinelAskEvery, sentinelWaitMax, answers) {
			s.Fail(fmt.Errorf("the Sentinel does not report the master: %w", err))
		}
	}
	if host == "" {
		s.Fail(errors.New("a replica needs REDIS_MASTER_HOST or REDIS_SENTINEL_HOST"))
	}
	s.from("REPLICATION_MODE", "replicaof", host, port)
}

// askForMaster asks a Sentinel for the address of a master.
func askForMaster(a health.Access, sentinel, name string) (host, port string, err error) {
	host, port, err = topology.AskMaster(a.At(sentinel), name)
	if err == nil && port == "" {
		err = fmt.Errorf("%s:%d knows no master called %s", sentinel, a.Port, name)
	}
	return host, port, err
}

// joinCluster makes the server a node of the cluster of these hosts. The creator forms the cluster; the other nodes only find
// their cluster again at its new addresses.
func (s *Setup) joinCluster(hosts []string) {
	s.Default("cluster-enabled", "yes")
	a := s.Access()
	c := &bootstrap.Cluster{Nodes: hosts, Port: a.Port, Replicas: s.number("CLUSTER_REPLICAS", 1), Dialer: a.Dialer, Logf: s.Log.Noticef}
	c.Create = s.is("CLUSTER_CREATOR", false)
	if c.Create {
		s.Fail(c.Check())
	}
	if s.err != nil {
		return
	}
	note := health.NoteOf(s.Config)
	s.Then(note, func() { formOrReunite(context.Background(), c, note.Host) })
}

// formOrReunite forms no cluster if the node on this host has one: the list is often outdated by then, and its hosts may serve others.
func formOrReunite(ctx context.Context, c *bootstrap.Cluster, host string) {
	_ = c.Repeat(ctx, append([]string{host}, c.Nodes...), func(s *bootstrap.Survey) error { // it has logged what it waits for
		own := s.Listed[0]
		switch {
		case own == nil:
			return bootstrap.ErrChanged // the server is starting
		case !c.Create || own.Covered() > 0:
			if len(own.Table) == 1 {
				return nil
			}
			return cmp.Or(s.Reunite(own), s.Silent)
		case s.InCluster() != nil:
			return fmt.Errorf("%s has a cluster already, so no new one is created. kvorum cluster add-node adds this node to it", s.InCluster().Name)
		case s.Silent != nil:
			return s.Silent
		}
		return c.Form(ctx)
	})
}
