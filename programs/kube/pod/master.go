package pod

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"time"

	"kvorum/base/nodeinfo"
	"kvorum/base/vfs"
	"kvorum/client"
	"kvorum/client/replica"
	"kvorum/client/topology"
	"kvorum/netloop"
	"kvorum/process"
	"kvorum/programs/kube/container"
	"kvorum/programs/kube/health"
)

const (
	pollInterval = 250 * time.Millisecond // pause between two rounds of questions to other pods
	// othersWait is how long a pod that has found its data on one replica waits for the others, which may have newer data.
	othersWait = 15 * time.Second
)

// replica is the role "replica": a data server that follows the master's pod. The first replica can stand in for the master.
func (p *set) replica(s *container.Setup) error {
	if err := p.dataServer(s); err != nil {
		return err
	}
	s.Default("replicaof", p.text("KVORUM_MASTER"), strconv.Itoa(p.number("KVORUM_MASTER_PORT")))
	if os.Getenv("KVORUM_RELAY_PORT") == "" || p.index() != 0 {
		return p.err
	}
	l, err := net.Listen("tcp", ":"+p.text("KVORUM_RELAY_PORT"))
	if err != nil {
		return err
	}
	const reserve = 32 // file descriptors that the relay leaves to the server in this process
	l = netloop.KeepReserve(l, reserve)
	ending, release, err := awaitEnding()
	if err != nil {
		return err
	}
	r := &relay{own: health.NoteOf(s.Config)}
	s.Then(r.own, func() {
		defer release()
		r.run(ending, l)
	})
	return p.err
}

// master is the role "master". The master serves only when it has the data: from its volume, from its stand-in, or from a replica.
func (p *set) master(s *container.Setup) error {
	if err := p.dataServer(s); err != nil {
		return err
	}
	h, wasHandedOver, empty := p.newStandIn(s), handedOver(), !hasData(s)
	if p.err != nil {
		return p.err
	}
	p.applySyncOff(h.access, s.Log)
	follows, lends := false, wasHandedOver || h.terms != ""
	if empty && p.size > 0 {
		p.fetchData(p.newWaiter(s), h.access, lends)
	} else if wasHandedOver {
		follows = h.follow(p.newWaiter(s))
	}
	if !follows {
		s.Fail(removeHandedOver())
	}
	if !lends {
		return nil
	}
	ending, release, err := awaitEnding()
	if err != nil {
		return err
	}
	s.Then(h.note, func() {
		defer release()
		h.accompany(ending, wasHandedOver || empty)
	})
	return nil
}

// fetchData gives a master without data those of the replica that has the newest ones. lends says that the first replica may be
// standing in for the master, and may have clients that write.
func (p *set) fetchData(w *waiter, a health.Access, lends bool) {
	for {
		servers := askServers(a, p.hosts())
		holder, reason := findData(servers, time.Since(w.began), w.emptyWait)
		if first := &servers[0]; reason == "" && holder == nil && lends && first.info.IsMaster() {
			holder = first
		}
		if reason == "" && holder == nil {
			return
		}
		if reason == "" {
			err := w.fetch(a, holder, lends && holder == &servers[0])
			if err == nil {
				return
			}
			reason = err.Error()
		}
		w.wait(reason, false)
	}
}

// saves reports whether the server keeps its data in files.
func saves(s *container.Setup) bool {
	return s.Config.Bool("appendonly") || len(s.Config.SavePoints()) > 0
}

// hasData reports whether the server will start with the data that it had at its end.
func hasData(s *container.Setup) bool { return saves(s) && s.HasFiles() }

// server is what the data server of another pod says.
type server struct {
	host string
	info nodeinfo.Status // zero if the server does not answer
}

// askServer asks a data server for INFO.
func askServer(a health.Access, host string) server {
	info, _ := client.AskStatus(a.At(host)) // zero after an error
	return server{host, info}
}

// askServers asks data servers for INFO, all at once.
func askServers(a health.Access, hosts []string) []server {
	return topology.AskAll(hosts, func(host string) server { return askServer(a, host) })
}

// findData returns the server with the newest data, or the reason for waiting longer. Both are empty if the pod may start
// without data: all servers are empty, or the silent ones have been awaited for emptyWait.
func findData(servers []server, waited, emptyWait time.Duration) (holder *server, reason string) {
	for i := range servers {
		switch s := &servers[i]; {
		case s.info.Persistence.Loading || s.info.Recovering:
			return nil, s.host + " loads its data"
		case s.info.Keys() > 0 && (holder == nil || isNewer(s.info, holder.info)):
			holder = s
		}
	}
	silent := slices.IndexFunc(servers, func(s server) bool { return !s.info.HasRole() })
	if silent >= 0 && waited < emptyWait && (holder == nil || waited < othersWait) {
		return nil, "this pod has no data, and " + servers[silent].host + ", which may have them, does not answer"
	}
	return holder, ""
}

// waiter tells the log and the health checks why a server does not start yet.
type waiter struct {
	*container.Setup
	own       string // host name of this pod
	began     time.Time
	emptyWait time.Duration // how long a pod without data waits for pods that do not answer
	reason    string        // newest reason for waiting that the log has
}

func (p *set) newWaiter(s *container.Setup) *waiter {
	w := &waiter{Setup: s, own: p.own(), began: time.Now(), emptyWait: time.Duration(p.number("KVORUM_EMPTY_WAIT_SECONDS")) * time.Second}
	w.report("the server asks the other pods who has the data", false)
	return w
}

func (w *waiter) report(reason string, needsPods bool) {
	if reason != w.reason {
		w.Log.Noticef("Not serving yet: %s.", reason)
	}
	w.reason = reason
	_ = health.Note{Waiting: reason, NeedsPods: needsPods}.Leave() // a failure is logged when the server starts
}

func (w *waiter) wait(reason string, needsPods bool) {
	w.report(reason, needsPods)
	time.Sleep(pollInterval)
}

// fetch makes the data of a replica the RDB file of this server. A replica without a link gives its data to nobody, so it is a
// master meanwhile. The file gets its name only when the replica follows this pod again: if the process is killed before,
// the next start repeats everything. With hasWriters the replica takes no writes meanwhile, since the file would lack them.
func (w *waiter) fetch(a health.Access, holder *server, hasWriters bool) error {
	host := holder.host
	w.report("this pod has no data, and fetches those of "+host, false)
	name := w.Config.String("dbfilename")
	temp := "temp-fetched-" + name
	defer os.Remove(temp)
	copyData := func() error {
		err := send(a, host, "REPLICAOF", "NO", "ONE")
		if err == nil {
			err = download(a, host, temp)
		}
		return errors.Join(err, send(a, host, "REPLICAOF", w.own, strconv.Itoa(health.AccessOf(w.Config).Port)))
	}
	err := holder.change(a, func() error {
		if hasWriters {
			return whileWritesPause(a, host, pauseLasts, copyData)
		}
		return copyData()
	})
	if err != nil {
		return fmt.Errorf("the data of %s cannot be fetched: %w", host, err)
	}
	if !saves(w.Setup) {
		go removeWhenLoaded(health.NoteOf(w.Config), name)
	}
	return vfs.Install(temp, name)
}

// send sends one command to the server on a host.
func send(a health.Access, host string, words ...string) error {
	_, err := a.At(host).Call(words...)
	return err
}

// download writes all data of a master to a file.
func download(a health.Access, host, path string) error {
	c, err := a.Dial(host)
	if err != nil {
		return err
	}
	defer c.Close()
	start, err := c.Sync(replica.Request{})
	if err != nil {
		return err
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, start.RDB)
	return errors.Join(err, f.Sync(), f.Close())
}

// removeWhenLoaded removes the RDB file of a server that never saves. At a later start the file would bring back old data.
func removeWhenLoaded(own health.Note, path string) {
	process.Until(context.Background(), pollInterval, process.Forever, func() bool {
		info := askServer(own.Access, own.Host).info
		return info.HasRole() && !info.Persistence.Loading
	})
	_ = os.Remove(path) // the next start fetches newer data if a replica has some
}
