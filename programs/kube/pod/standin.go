package pod

// A master without Sentinels lends its role to its first replica, the stand-in, while the master's pod is replaced. The first
// replica is the last one that a rolling update or a scaling ends, and the first one that starts.
//
//	old pod of the master                          new pod of the master
//	  label the stand-in's pod: the service          finds the file: starts as a replica of the stand-in, not ready
//	    of the master leads to its relay             in step: FAILOVER on the stand-in
//	  write the file handedOverFile                  remove the file, become ready
//	  FAILOVER to the stand-in, end                  remove the label
//
// S1: the file is on the disk before the stand-in takes a write, and a pod that finds the file takes no write before it has the
// stand-in's, or has waited in vain for emptyMasterWaitSeconds. S2: the relay leads to the master, whichever server that is, so
// the label may come or go at any moment. S3: if anything is in doubt there is no handover, and writers wait for the new pod.

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvorum/admin"
	"kvorum/admin/plan"
	"kvorum/base/logx"
	"kvorum/base/nodeinfo"
	"kvorum/base/vfs"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/process"
	"kvorum/programs/kube/container"
	"kvorum/programs/kube/health"
)

const (
	handedOverFile = "handed-over"     // in the data directory while the stand-in may have newer data than the master
	masterLabel    = "kvorum/master"   // the master's service leads to the pods that have this label
	termsKey       = "kvorum/stand-in" // annotation of the master's pods: a checksum of ports, password and TLS
	// spreadTime is how long the machines of a Kubernetes get to learn that a service has another pod.
	spreadTime   = 2 * time.Second
	readyWaitMax = time.Minute     // longest wait for Kubernetes to see that the master's pod is ready
	requestMax   = 8 * time.Second // longest wait for Kubernetes; a handover has two requests, and 25 seconds by default
	unlabelRetry = 5 * time.Second // pause after a failed attempt to remove the stand-in's label
	unlabelEvery = time.Minute     // pause after a successful one
	catchUpMax   = time.Second     // longest time for which FAILOVER lets writes wait
	lagBytesMax  = 1 << 20         // a server that lags further behind would not catch up within catchUpMax
)

// standIn is what the master's pod knows about itself and its first replica.
type standIn struct {
	*set
	log       *logx.Logger
	note      health.Note   // how to reach the server of this pod
	access    health.Access // how to reach the stand-in's server
	address   string        // IP address of this pod
	emptyWait time.Duration // how long a stand-in that does not answer is awaited

	// The fields below are zero if the values rule out a handover.
	terms     string // value of termsKey for this pod
	api       *kubernetes
	relayPort int
	password  string // text of the password's file or variable at the start
}

func (p *set) newStandIn(s *container.Setup) *standIn {
	h := &standIn{
		set: p, log: s.Log, note: health.NoteOf(s.Config), access: s.Access(), address: p.text("KVORUM_POD_IP"),
		emptyWait: time.Duration(p.number("KVORUM_EMPTY_WAIT_SECONDS")) * time.Second, terms: os.Getenv("KVORUM_STAND_IN"),
	}
	h.access.Port = p.number("KVORUM_REPLICA_PORT")
	if h.terms != "" {
		h.api, h.relayPort, h.password = p.kubernetes(requestMax), p.number("KVORUM_RELAY_PORT"), s.Variable("PASSWORD")
	}
	return h
}

// askOwn returns INFO of the server of this pod, zero if the server does not answer.
func (h *standIn) askOwn() nodeinfo.Status { return askServer(h.note.Access, h.note.Host).info }

// ask returns INFO of the stand-in, zero if the stand-in does not answer.
func (h *standIn) ask() nodeinfo.Status { return askServer(h.access, h.host(0)).info }

func (h *standIn) send(words ...string) error { return send(h.access, h.host(0), words...) }

// changeRole sends REPLICAOF to the stand-in, if it still is as it was seen.
func (h *standIn) changeRole(seen nodeinfo.Status, host, port string) error {
	s := server{h.host(0), seen}
	return s.change(h.access, func() error { return h.send("REPLICAOF", host, port) })
}

// awaited reports whether a stand-in that has not answered since some time is still waited for. A stand-in that runs and refuses
// the login may take writes, and is waited for without a limit.
func (h *standIn) awaited(since time.Time) bool {
	if time.Since(since) < h.emptyWait {
		return true
	}
	conn, err := client.Dialer{Timeout: dialMax}.Connect(context.Background(), client.Address(h.host(0), h.access.Port))
	if err != nil {
		h.log.Warningf("%s has stood in for this master, and does not answer. Writes that it has taken are missing here.", h.host(0))
		return false
	}
	_ = conn.Close() // nothing was sent
	return true
}

// follow lets the server start as a replica of the stand-in, and reports whether the stand-in answers.
func (h *standIn) follow(w *waiter) bool {
	for !h.ask().HasRole() {
		if !h.awaited(w.began) {
			return false
		}
		w.wait(h.host(0)+" has stood in for this master, and does not answer or refuses the password", false)
	}
	w.Add("replicaof", h.host(0), strconv.Itoa(h.access.Port))
	// Writes would wait for as long as the stand-in's name service has the address of the former pod.
	w.Add("replica-announce-ip", h.address)
	w.Add("replica-announce-port", "0")
	h.note.Waiting = "the server takes its role back from " + h.host(0)
	return true
}

// accompany runs beside the master's server for the life of the pod. mayLead says that the stand-in may still be a master.
func (h *standIn) accompany(ending context.Context, mayLead bool) {
	if h.note.Waiting != "" {
		if !h.takeBack(ending) {
			return
		}
		h.note.Waiting = ""
		if err := errors.Join(removeHandedOver(), h.note.Leave()); err != nil {
			h.log.Warningf("The master cannot record that it has its role back: %v", err)
		}
	}
	h.dismiss(ending, mayLead)
	if h.terms == "" {
		return
	}
	if err := h.handOver(); err != nil {
		h.log.Warningf("No replica stands in, so writers wait for the master's next pod: %v", err)
	}
}

// move is the next step of a master that takes its role back.
type move int

const (
	moveWait    move = iota
	moveDone         // the server of the master's pod is the master again
	moveSwap         // FAILOVER on the stand-in
	moveAbort        // the stand-in hands over to a pod that is gone
	movePromote      // the stand-in has restarted as a replica, with writes that this server lacks
	moveLead         // the stand-in has no write that this server lacks
)

// nextMove decides by INFO of both servers. The stand-in must have been asked first: if it has just handed over, own says so.
func nextMove(other, own nodeinfo.Status, ownAddress string) move {
	otherOffset, ownOffset := other.Position.Offset, own.Position.Offset
	switch {
	case own.IsMaster():
		return moveDone
	case !hasAllData(own) || !hasAllData(other):
		return moveWait
	case other.FailoverState == "failover-in-progress" && other.Link.Host != ownAddress:
		return moveAbort
	case other.MayBeFailingOver():
		return moveWait
	case other.IsMaster() && own.Link.Up && otherOffset-ownOffset < lagBytesMax:
		return moveSwap
	case other.IsMaster():
		return moveWait
	case isNewer(other, own), otherOffset <= 1 && other.Keys() > 0: // after a power failure an AOF may not know its offset
		return movePromote
	}
	return moveLead
}

// hasAllData reports whether a server has answered, and neither loads its files nor recovers from its replicas.
func hasAllData(s nodeinfo.Status) bool {
	return s.HasRole() && !s.Persistence.Loading && !s.Recovering
}

// takeBack makes the server of this pod the master, with all writes of the stand-in. It returns false if the pod ends first.
func (h *standIn) takeBack(ending context.Context) bool {
	lastProblem := ""
	for answered := time.Now(); process.Pause(ending, pollInterval); {
		other := h.ask()
		next := nextMove(other, h.askOwn(), h.address)
		if other.HasRole() {
			answered = time.Now()
		} else if next == moveWait && !h.awaited(answered) {
			next = moveLead
		}
		var err error
		switch next {
		case moveDone:
			h.log.Noticef("The master has its role back.")
			return true
		case moveSwap:
			err = swap(h.access.At(h.host(0)), client.Address(h.address, h.note.Port)).Order()
		case moveAbort:
			err = h.send("FAILOVER", "ABORT")
		case movePromote:
			err = h.changeRole(other, "NO", "ONE")
		case moveLead:
			err = send(h.note.Access, h.note.Host, "REPLICAOF", "NO", "ONE")
		}
		if err != nil && err.Error() != lastProblem {
			lastProblem = err.Error()
			h.log.Warningf("The master does not have its role back yet: %v", err)
		}
	}
	return false
}

// dismiss makes the stand-in an ordinary replica: without the label, and with the master's name instead of its address. It returns
// when the pod ends, and has no request under way then that could undo the label of the next handover.
func (h *standIn) dismiss(ending context.Context, mayLead bool) {
	var unlabelling sync.WaitGroup
	defer unlabelling.Wait()
	if h.terms != "" {
		if !h.awaitReady(ending) || !process.Pause(ending, spreadTime) {
			return
		}
		unlabelling.Go(func() { h.keepUnlabelled(ending, unlabelRetry, unlabelEvery) })
		process.Pause(ending, spreadTime)
	}
	process.Until(ending, time.Second, process.Forever, func() bool { return ending.Err() != nil || h.size <= 0 || h.repoint(mayLead) })
	<-ending.Done()
}

// repoint has the stand-in follow the master by its name, and reports whether nothing is left to do.
func (h *standIn) repoint(mayLead bool) bool {
	other := h.ask()
	if !other.HasRole() {
		return false
	}
	stray := net.ParseIP(other.Link.Host) != nil || mayLead && other.IsMaster()
	return !stray || h.changeRole(other, h.own(), strconv.Itoa(h.note.Port)) == nil
}

// keepUnlabelled removes the stand-in's label again and again until the pod ends. One success is not enough: a slow API server may
// still apply the request by which the master's former pod has set the label.
func (h *standIn) keepUnlabelled(ending context.Context, afterFailure, afterSuccess time.Duration) {
	for wasFailing := false; ; {
		status, err := h.label(nil)
		failing, wait := err != nil && status != http.StatusNotFound, afterSuccess
		if failing {
			wait = afterFailure
		}
		if failing && !wasFailing {
			h.log.Warningf("Cannot remove the label %s from the pod %s-0, retrying: %v", masterLabel, h.name, err)
		}
		wasFailing = failing
		if !process.Pause(ending, wait) {
			return
		}
	}
}

// awaitReady waits until Kubernetes holds the master's pod for ready, for readyWaitMax at most. It returns false if the pod ends first.
func (h *standIn) awaitReady(ending context.Context) bool {
	type condition struct{ Type, Status string }
	isReady := process.Until(ending, time.Second, readyWaitMax, func() bool {
		var pod struct {
			Status struct{ Conditions []condition }
		}
		return h.api.get(h.api.path("api/v1", "pods/"+h.pod), &pod) == nil && slices.Contains(pod.Status.Conditions, condition{"Ready", "True"})
	})
	return isReady || ending.Err() == nil
}

// label sets masterLabel of the stand-in's pod. The value nil removes the label.
func (h *standIn) label(value any) (status int, err error) {
	change := map[string]any{"metadata": map[string]any{"labels": map[string]any{masterLabel: value}}}
	return h.api.patch(h.api.path("api/v1", "pods/"+h.name+"-0"), mergePatch, change, &struct{}{})
}

// handOver makes the stand-in the master, and leads the master's service to the stand-in.
func (h *standIn) handOver() error {
	viaRelay := h.access
	viaRelay.Port = h.relayPort
	held, err := viaRelay.Dial(h.host(0)) // the stand-in's pod does not end while its relay is in use
	if err != nil {
		return fmt.Errorf("the relay of %s does not answer: %w", h.host(0), err)
	}
	defer held.Close()
	if err := h.checkServers(); err != nil {
		return err
	}
	if err := h.checkNextPod(); err != nil {
		return err
	}
	if _, err := h.label("true"); err != nil {
		return err
	}
	time.Sleep(spreadTime)
	if err := writeHandedOver(); err != nil {
		return err
	}
	if err := h.failOver(); err != nil {
		return err
	}
	h.log.Noticef("%s stands in until the master's next pod is in sync.", h.host(0))
	return send(h.note.Access, h.note.Host, "CLIENT", "KILL", "TYPE", "normal") // the clients connect again, to the stand-in
}

// checkServers returns an error if the stand-in could not take writes, or would lose them at a restart.
func (h *standIn) checkServers() error {
	own, other := h.askOwn(), h.ask()
	switch limit := other.Memory.Max; {
	case !own.IsMaster():
		return errors.New("the server of this pod is not a master")
	case !other.IsReplica() || !other.Position.SameStream(own.Position):
		return fmt.Errorf("%s is not in sync", h.host(0))
	case !own.Persistence.AOF || !other.Persistence.AOF:
		return errors.New("a handover needs appendonly yes on both servers")
	case limit > 0 && limit != own.Memory.Max && other.Memory.Used > limit/5*4:
		return fmt.Errorf("%s has another maxmemory, and might evict keys or refuse writes", h.host(0))
	}
	return nil
}

// checkNextPod returns an error if no pod will take the role back: after an uninstall, a rollback to another chart, or a change
// that keeps the next pod from logging in at the stand-in.
func (h *standIn) checkNextPod() error {
	var set struct {
		Spec struct {
			Replicas int
			Template struct {
				Metadata struct{ Annotations map[string]string }
			}
		}
	}
	if err := h.api.get(h.api.path("apis/apps/v1", "statefulsets/"+strings.TrimSuffix(h.pod, "-0")), &set); err != nil {
		return err
	}
	if set.Spec.Replicas == 0 {
		return errors.New("the master's stateful set is scaled to 0")
	}
	if password, _ := container.Variable("PASSWORD"); password != h.password || set.Spec.Template.Metadata.Annotations[termsKey] != h.terms {
		return errors.New("the next pod has another password, other ports, other TLS settings, or no stand-in")
	}
	return nil
}

// swap returns the failover from a master to the replica that it knows by an address.
func swap(master client.Sender, successor string) admin.Failover {
	return admin.Failover{Way: plan.Handover, Master: topology.Process{Do: master}, Successor: topology.Process{Name: successor}, CatchUp: catchUpMax}
}

// failOver swaps the roles of the two servers. The file handedOverFile stays unless this server is sure to be the master still.
func (h *standIn) failOver() error {
	const attempts = 3
	var err error
	f := swap(h.note.Access.At(h.note.Host), client.Address(h.host(0), h.access.Port))
	for range attempts {
		err = f.Order()
		if f.Await(context.Background()) == nil { // the end of the process ends this wait
			return nil
		}
		time.Sleep(pollInterval)
	}
	return errors.Join(fmt.Errorf("%s has not taken over", h.host(0)), err, removeHandedOver())
}

// handedOver reports whether the stand-in may have newer data than the data directory.
func handedOver() bool {
	_, err := os.Stat(handedOverFile)
	return !errors.Is(err, os.ErrNotExist)
}

func writeHandedOver() error {
	return errors.Join(os.WriteFile(handedOverFile, nil, 0o644), vfs.OS{}.SyncDir("."))
}

func removeHandedOver() error {
	if !handedOver() {
		return nil
	}
	return errors.Join(os.Remove(handedOverFile), vfs.OS{}.SyncDir("."))
}
