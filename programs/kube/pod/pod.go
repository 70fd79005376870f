// Package pod is the program kvorum pod: what the containers and jobs of the chart run. It decides at the start of a pod what
// no template can know: who is the master, and where the data are.
//
//	variables of the chart ─► set: names of the pods ─► ask Sentinels and servers ─► lines of the configuration ─► server
//
// P1: only names of pods are kept, never addresses. P2: a pod without data becomes a master only after it has
// fetched the data of a replica, or when no replica has any. P3: among Sentinels, a pod starts as the master only if the newest
// failover that most of them know of has made it the master. P4: a pod that waits for other pods is ready, since Kubernetes may
// start these only then.
//
// Only the job that makes secrets, and a master that has a stand-in (standin.go), talk to Kubernetes.
package pod

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"kvorum/programs/kube/container"
)

// Main runs the program and returns the exit status.
func Main(args []string, start container.Starter, version string) int {
	if len(args) == 0 {
		fmt.Fprint(os.Stderr, Page().Full())
		return 1
	}
	role, args := args[0], args[1:]
	servers := map[string]func(*set, *container.Setup) error{
		"master": (*set).master, "replica": (*set).replica, "node": (*set).node, "sentinel": (*set).sentinel, "cluster": (*set).clusterNode,
	}
	status, err := 0, error(nil)
	switch role {
	case "secret":
		err = makeSecret(args)
	case "ending":
		err = ending(args)
	case "outlive":
		err = outlive(args)
	case "rollback":
		err = checkRollback(args, lookupHost)
	case "shrink", "resize":
		err = withSet(func(p *set) error { return p.resize(role == "shrink") })
	case "proxy":
		err = withSet(func(p *set) (err error) { status, err = p.proxy(args, version); return err })
	default:
		if servers[role] == nil {
			fmt.Fprintf(os.Stderr, "kvorum pod: there is no role %q\n\n%s", role, Page().Full())
			return 1
		}
		err = withSet(func(p *set) error {
			status = start(args, role == "sentinel", container.Completing(func(s *container.Setup) error {
				s.Fail(servers[role](p, s))
				if role != "sentinel" {
					s.ForgetRole()
				}
				return s.Err()
			}))
			return nil
		})
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "kvorum pod %s: %v\n", role, err)
		return 1
	}
	return status
}

// set is the stateful set whose pods this pod asks: the pod's own set, or for a master the set of the replicas.
type set struct {
	name   string // name of the stateful set
	size   int    // number of pods that the values ask for; kubectl scale may have made more or fewer
	domain string // full name of the headless service
	pod    string // name of this pod
	err    error  // first variable that is missing or wrong
}

// withSet reads the variables that every role has, and calls run.
func withSet(run func(*set) error) error {
	p := &set{}
	p.name, p.size, p.domain, p.pod = p.text("KVORUM_SET"), p.number("KVORUM_PODS"), p.text("KVORUM_DOMAIN"), p.text("KVORUM_POD")
	if p.err != nil {
		return p.err
	}
	return run(p)
}

// text returns a variable that the chart must have set.
func (p *set) text(variable string) string {
	value := os.Getenv(variable)
	if value == "" && p.err == nil {
		p.err = fmt.Errorf("the variable %s is not set: this program is for pods of the chart", variable)
	}
	return value
}

// number returns the number in a variable that the chart must have set.
func (p *set) number(variable string) int {
	n, err := strconv.Atoi(p.text(variable))
	if (err != nil || n < 0) && p.err == nil {
		p.err = fmt.Errorf("the variable %s is %q, and must be a number", variable, os.Getenv(variable))
	}
	return n
}

// own returns the host name of this pod.
func (p *set) own() string { return p.pod + "." + p.domain }

// host returns the host name of a pod of the set.
func (p *set) host(index int) string { return p.name + "-" + strconv.Itoa(index) + "." + p.domain }

// index returns the number of this pod in the set, -1 if it belongs to another set.
func (p *set) index() int {
	number, ok := strings.CutPrefix(p.pod, p.name+"-")
	if n, err := strconv.Atoi(number); ok && err == nil {
		return n
	}
	return -1
}

// hosts returns the host names of all pods of the set, at least up to this one.
func (p *set) hosts() []string {
	names := make([]string, max(p.size, p.index()+1))
	for i := range names {
		names[i] = p.host(i)
	}
	return names
}

const (
	serverBytes  = 48 << 20 // memory that an empty server and its health checks take
	maxmemoryMin = 8 << 20  // smallest maxmemory, however low the container's limit is
)

// dataServer adds what every data server of the chart has. It returns the first error.
func (p *set) dataServer(s *container.Setup) error {
	s.Variables()
	if os.Getenv("KVORUM_AOF_BY_DEFAULT") != "" {
		s.PreferAOF()
	}
	s.Defaults()
	addUsers(s)
	if percent, limit := p.number("KVORUM_MAXMEMORY_PERCENT"), p.number("KVORUM_MEMORY_LIMIT"); percent > 0 && limit > 0 {
		s.Default("maxmemory", strconv.Itoa(max((limit-serverBytes)/100*percent, maxmemoryMin)))
	}
	const loopsMax = 128 // the largest value of io-threads
	s.Default("io-threads", strconv.Itoa(min(max(p.number("KVORUM_PROCESSORS"), 1), loopsMax)))
	s.Default("replica-announce-ip", p.own())
	s.Default("repl-diskless-sync-delay", "0") // pods start one after the other, so no second replica would join
	s.Fail(p.err)
	return s.Err()
}
