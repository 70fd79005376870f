package up

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// ways says how programs reach the running deployment: first the way that every program can take.
func (r *run) ways() string {
	if !r.requiresAuth() {
		return r.endpoints("")
	}
	text := r.endpoints(" --askpass") + "\nClients must authenticate: add the password to these calls, as in password=... for Python.\n"
	switch {
	case r.sentinelPassword() != "":
		text += "The Sentinels require it too, as in sentinel_kwargs=dict(password=...).\n"
	case r.d.Kind == sentinel:
		text += "The Sentinels require no password: whoever reaches them can start a failover.\n"
	}
	return text
}

// endpoints lists the ways to connect. auth is the option by which kvorum cli authenticates to a server.
func (r *run) endpoints(auth string) string {
	lines := func(d *deployment) string {
		option := auth
		if d.Kind == sentinel && r.sentinelPassword() == "" { // the shell example talks to a Sentinel
			option = ""
		}
		if d.TLS {
			return d.connectTLS(r.dir, option)
		}
		return d.connect(option)
	}
	plain := &deployment{Kind: single, Port: r.d.Port + plainOffset, TLS: r.d.TLS}
	const following = "Connect with any client (port %d follows the master):\n%s"
	switch {
	case r.proxy != nil && r.d.Kind == sentinel:
		return fmt.Sprintf(following+"\nOr with a Sentinel-aware client:\n%s", plain.Port, lines(plain), lines(r.d))
	case r.proxy != nil:
		master := &deployment{Kind: single, Port: r.succession.master, TLS: r.d.TLS}
		return fmt.Sprintf(following+"\nOr directly to the current master, which is faster:\n%s", plain.Port, lines(plain), lines(master))
	}
	entry := *r.d
	if at := slices.IndexFunc(r.nodes, func(n *node) bool { return !n.isRemoved() }); at > 0 && r.d.Kind == clustered {
		entry.Port = r.nodes[at].port
	}
	if !r.plain {
		return "Connect:\n" + lines(&entry)
	}
	first := plain.Port
	plain.Port = entry.Port + plainOffset
	return fmt.Sprintf("Connect with any client (proxy ports %d to %d):\n%s\nOr with a cluster-aware client, which is faster:\n%s",
		first, first+len(r.nodes)-1, lines(plain), lines(&entry))
}

// connect says how programs reach the deployment.
func (d *deployment) connect(auth string) string {
	var b strings.Builder
	line := func(name, code string) { fmt.Fprintf(&b, "  %-11s %s\n", name, code) }
	switch d.Kind {
	case clustered:
		line("shell", fmt.Sprintf("%s cli -c -p %d%s", os.Args[0], d.Port, auth))
		line("Python", fmt.Sprintf("redis.cluster.RedisCluster(host=%q, port=%d)", host, d.Port))
		line("Node.js", fmt.Sprintf("new Redis.Cluster([{ host: '%s', port: %d }])   // ioredis", host, d.Port))
		line("Go", fmt.Sprintf("redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{\"%s:%d\"}})", host, d.Port))
		line("Java", fmt.Sprintf("new JedisCluster(new HostAndPort(%q, %d))", host, d.Port))
	case sentinel:
		first := d.Port + sentinelOffset
		line("shell", fmt.Sprintf("%s cli -p %d%s SENTINEL GET-MASTER-ADDR-BY-NAME %s", os.Args[0], first, auth, masterName))
		line("Python", fmt.Sprintf("redis.sentinel.Sentinel([(%q, %d)]).master_for(%q)", host, first, masterName))
		line("Node.js", fmt.Sprintf("new Redis({ sentinels: [{ host: '%s', port: %d }], name: '%s' })   // ioredis", host, first, masterName))
		line("Go", fmt.Sprintf("redis.NewFailoverClient(&redis.FailoverOptions{MasterName: %q,\n%14sSentinelAddrs: []string{\"%s:%d\"}})", masterName, "", host, first))
		line("Java", fmt.Sprintf("new JedisSentinelPool(%q, Set.of(\"%s:%d\"))", masterName, host, first))
	default:
		line("shell", fmt.Sprintf("%s cli -p %d%s", os.Args[0], d.Port, auth))
		line("Python", fmt.Sprintf("redis.Redis(host=%q, port=%d)", host, d.Port))
		line("Node.js", fmt.Sprintf("new Redis(%d, '%s')   // ioredis", d.Port, host))
		line("Go", fmt.Sprintf("redis.NewClient(&redis.Options{Addr: \"%s:%d\"})", host, d.Port))
		line("Java", fmt.Sprintf("new JedisPooled(%q, %d)", host, d.Port))
	}
	return b.String()
}

// describe says in one line what the deployment consists of.
func (d *deployment) describe() string {
	if d.Sync && d.Witness {
		return d.describeNodes() + ", with synchronous replication and a witness"
	}
	if d.Sync {
		return d.describeNodes() + ", with synchronous replication"
	}
	return d.describeNodes()
}

func (d *deployment) describeNodes() string {
	switch d.Kind {
	case single:
		return fmt.Sprintf("a standalone server on port %d", d.Port)
	case replication:
		return fmt.Sprintf("a master on port %d and %s", d.Port, count(d.Replicas, "replica"))
	case sentinel:
		return fmt.Sprintf("a master on port %d, %s and %d Sentinels", d.Port, count(d.Replicas, "replica"), sentinelCount)
	}
	text := fmt.Sprintf("a cluster of %s with %s each, on ports %d to %d", count(d.Masters, "master"), count(d.Replicas, "replica"),
		d.firstPort(), d.firstPort()+d.Masters*(1+d.Replicas)-1)
	if d.Kind == proxied {
		text = fmt.Sprintf("a proxy on port %d in front of %s", d.Port, text)
	}
	if d.Masters < 3 && d.Replicas > 0 {
		text += " (automatic failover needs at least 3 masters)"
	}
	return text
}

func count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}
