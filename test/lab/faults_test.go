//go:build portable

package lab

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"kvorum/client"
	"kvorum/client/resolve"
)

// restartDelay is RestartSec of the data server's unit.
const restartDelay = 100 * ms

// during turns a fault on and off.
func (t *trial) during(set func(on bool)) {
	set(true)
	time.Sleep(t.duration)
	set(false)
}

func (t *trial) timeLeft() time.Duration { return t.duration - time.Since(t.began) }

func crash(t *trial) {
	Kill(t.victim)
	time.Sleep(t.duration)
	t.victim.Start()
}

func crashAndRestart(t *trial) {
	Kill(t.victim)
	time.Sleep(restartDelay)
	t.victim.Start()
}

func (t *trial) crashEvery(lifetime time.Duration) {
	for t.timeLeft() > 0 {
		crashAndRestart(t)
		time.Sleep(min(lifetime, t.timeLeft()))
	}
}

func crashLoop(t *trial) { t.crashEvery(800 * ms) }

func (t *trial) setLoadTime(d time.Duration) {
	t.victim.Configure("key-load-delay %d", d.Microseconds()/storedKeys)
}

func slowLoad(t *trial) {
	t.setLoadTime(t.duration)
	crashAndRestart(t)
	t.Must(t.victim.awaitReady())
	t.victim.Must("CONFIG", "SET", "key-load-delay", "0")
}

// crashInEachLoad is a host that has too little memory for the data.
func crashInEachLoad(t *trial) {
	t.setLoadTime(10 * time.Second)
	t.crashEvery(3 * time.Second)
	t.setLoadTime(0)
	crashAndRestart(t)
}

func reboot(t *trial) {
	t.victim.Host.Shutdown()
	time.Sleep(t.duration)
	t.victim.Host.Boot()
}

func pause(t *trial) { t.during(t.victim.SetPaused) }

// pauseInACrowd has an application that opens a connection for each request.
func pauseInACrowd(t *trial) {
	crowd := t.App.Start()
	defer crowd.Kill()
	address := client.Address(t.victim.Host.IP().String(), t.victim.Port)
	for range 600 {
		go crowd.Dial(t.T.Context(), new(net.Dialer), "tcp", address)
	}
	pause(t)
}

func slowCommand(t *trial) {
	dialer := t.victim.Host.localAdmin()
	dialer.Timeout += t.duration
	c, err := dialer.Dial(t.T.Context(), t.victim.String())
	t.Must(err)
	defer c.Close()
	if _, err := c.Call("DEBUG", "SLEEP", fmt.Sprint(t.duration.Seconds())); client.IsReply(err) {
		t.T.Fatal(err)
	}
	time.Sleep(t.timeLeft()) // a failover may have closed the connection
}

func silence(t *trial) { t.during(t.victim.Host.SetSilent) }

// silenceUntilFailover ends at the worst moment: the former master answers on new connections, while TCP has backed off on the old ones.
func silenceUntilFailover(t *trial) {
	replicas := filter(t.ownShard().members, func(s *Service) bool { return s != t.master })
	t.victim.Host.SetSilent(true)
	for len(filter(replicas, (*Service).IsMaster)) == 0 && time.Since(t.began) < waitTimeout {
		time.Sleep(5 * ms)
	}
	t.victim.Host.SetSilent(false)
	t.duration = time.Since(t.began)
}

// flap makes a host silent several times for less than the failure timeout, and then for the row's duration. A master's last outage begins
// at the worst moment: as soon as a witness has recorded that a member is behind.
func flap(t *trial) {
	isWorstMoment := func() bool {
		return t.place == atMaster && slices.ContainsFunc(t.Services(Witness), func(s *Service) bool { return s.Info().Group.Behind != "" })
	}
	timeout := t.deployment.timeout
	for i := 0; i < 4 && !isWorstMoment(); i++ {
		t.victim.Host.SetSilent(true)
		time.Sleep(timeout*6/10 + time.Duration(t.Rand.Int64N(int64(timeout/10))))
		t.victim.Host.SetSilent(false)
		for back := time.Now(); time.Since(back) < timeout*3/10 && !isWorstMoment(); {
			time.Sleep(20 * ms)
		}
	}
	t.flappedUntil = time.Now()
	t.Note("the last outage begins")
	silence(t)
}

func failOverAndBack(t *trial) { t.handOverTwice(0) }

// failOverSlowly is a busy machine: the election waits for an fsync, for longer than a master lets its stream be idle.
func failOverSlowly(t *trial) { t.handOverTwice(1300 * ms) }

// handOverTwice makes two planned failovers. In a cluster the second one restores the spread of the masters.
func (t *trial) handOverTwice(fsyncDelay time.Duration) {
	t.hit, t.fsyncDelay = t.ownShard().members, fsyncDelay
	master := t.master
	for range 2 {
		replicas := filter(t.hit, func(s *Service) bool { return s != master })
		for _, s := range replicas {
			s.DelayFsyncs(fsyncDelay)
		}
		if t.deployment.isCluster() && master != t.master {
			replicas = []*Service{t.master}
		}
		handOver(master, replicas)
		master = filter(replicas, (*Service).IsMaster)[0]
		time.Sleep(3 * time.Second) // the others follow it, and the clients write
	}
}

// cutOneLink spares the hosts of the master and the bystander, between which the proxy port needs its link.
func cutOneLink(t *trial) {
	other := t.bystander
	if t.place == atMaster {
		other = filter(t.Hosts, func(h *Host) bool { return h != t.victim.Host && h != t.bystander })[0]
	}
	if t.deployment.hasWitness() { // its three links differ, so each place has one
		other = t.Hosts[(slices.Index(t.Hosts, t.victim.Host)+1)%len(t.Hosts)]
	}
	t.during(func(on bool) { t.victim.Host.SetCut(other.Machine, on) })
}

// cutAllLinks spares those of the application.
func cutAllLinks(t *trial) {
	t.during(func(on bool) {
		for i, h := range t.Hosts {
			for _, other := range t.Hosts[:i] {
				h.SetCut(other.Machine, on)
			}
		}
	})
}

func stallDisks(t *trial) {
	t.during(func(on bool) {
		for _, s := range t.hit {
			s.Host.SetDiskStalled(on)
		}
	})
}

func fillDisk(t *trial) { t.during(t.victim.Host.SetDiskFull) }

// fillAllDisks also checks that reads go on. The master's disk is the last to fill.
func fillAllDisks(t *trial) {
	for _, h := range t.Hosts {
		h.SetDiskFull(h != t.master.Host)
		defer h.SetDiskFull(false)
	}
	time.Sleep(2 * writeEvery)
	t.master.Host.SetDiskFull(true)
	time.Sleep(t.timeLeft())
	t.master.Must("GET", tag+"0")
}

// crowdOut connects clients to the victim, and lowers maxclients to their number. So no place becomes free until they leave.
func (t *trial) crowdOut() (leave func()) {
	const crowd = 60
	if t.victim.Kind != Server { // a Sentinel has no CONFIG
		t.victim.Stop()
		t.victim.Configure("maxclients %d", crowd)
		t.victim.Start()
		t.Must(t.victim.awaitReady())
	}
	p := t.App.Start()
	app := t.AppDialer()
	if t.victim.Kind == Witness { // it does not know the application
		app = t.victim.Host.localAdmin()
	}
	app.Resolver = resolve.On(p)
	for range crowd {
		if _, err := app.Dial(t.T.Context(), t.victim.String()); t.victim.Kind == Server {
			t.Must(err)
		}
	}
	if t.victim.Kind == Server {
		t.victim.Must("CONFIG", "SET", "maxclients", strconv.Itoa(crowd))
	}
	return p.Kill
}

func useUpMaxClients(t *trial) {
	defer t.crowdOut()()
	time.Sleep(t.duration)
}

func lockOutReplicas(t *trial) {
	defer t.crowdOut()()
	t.victim.Must("CLIENT", "KILL", "TYPE", "replica")
	time.Sleep(t.duration)
}

// delayDNS is a first name server that does not answer.
func delayDNS(t *trial) {
	t.victim.Host.SetDNSDelay(5 * time.Second)
	time.Sleep(t.duration)
	t.victim.Host.SetDNSDelay(0)
}
