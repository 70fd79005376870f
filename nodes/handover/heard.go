package handover

import (
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvorum/client/resolve"
)

// aliveFor is how long a Sentinel counts as running after its last message. Sentinels send one every
// two seconds.
const aliveFor = 7 * time.Second

// Hello is the last message of one Sentinel about one master.
type Hello struct {
	IP          string // address of the Sentinel
	Port        int
	RunID       string // run ID of the Sentinel
	Name        string // name of the master
	MasterHost  string // server that the Sentinel holds for the master
	MasterPort  int
	ConfigEpoch uint64 // number of the failover that made this server the master
	at          time.Time
}

// Heard collects the messages of the Sentinels that watch this server. The zero value is ready for
// use by any goroutine.
type Heard struct {
	Resolver *resolve.Resolver // set before the first use, or never

	mu      sync.Mutex
	hellos  []Hello // at most hellosMax, one for each Sentinel and name
	updated chan struct{}

	prefetchedAt time.Time
}

// hellosMax bounds the memory for messages, which any client may publish.
const hellosMax = 256

// Note takes a message that was published on command.HelloChannel. payload is borrowed. Anything but the message
// of a Sentinel is ignored.
func (h *Heard) Note(payload []byte, now time.Time) {
	hello, ok := parseHello(string(payload))
	if !ok {
		return
	}
	hello.at = now
	h.mu.Lock()
	defer h.mu.Unlock()
	h.hellos = slices.DeleteFunc(h.hellos, func(old Hello) bool {
		return old.RunID == hello.RunID && old.Name == hello.Name || now.Sub(old.at) > aliveFor
	})
	if len(h.hellos) < hellosMax {
		h.hellos = append(h.hellos, hello)
	}
	h.maybePrefetchLocked(now)
	if h.updated != nil {
		close(h.updated)
		h.updated = nil
	}
}

// maybePrefetchLocked resolves the Sentinels in advance, so that a shutdown does not wait for DNS. It does so at most once a second,
// because any client may publish names.
func (h *Heard) maybePrefetchLocked(now time.Time) {
	if now.Sub(h.prefetchedAt) < time.Second {
		return
	}
	h.prefetchedAt = now
	for _, hello := range h.hellos {
		h.Resolver.Prefetch(hello.IP)
	}
}

// Alive returns the last messages of all Sentinels that have sent one lately, and a channel that is
// closed when the next message comes.
func (h *Heard) Alive(now time.Time) (hellos []Hello, next <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, hello := range h.hellos {
		if now.Sub(hello.at) <= aliveFor {
			hellos = append(hellos, hello)
		}
	}
	if h.updated == nil {
		h.updated = make(chan struct{})
	}
	return hellos, h.updated
}

// Any reports whether a Sentinel has sent a message lately.
func (h *Heard) Any(now time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.hellos) > 0 && now.Sub(h.hellos[len(h.hellos)-1].at) <= aliveFor
}

// parseHello reads the message of a Sentinel:
//
//	ip,port,runid,current_epoch,master_name,master_ip,master_port,master_config_epoch
func parseHello(payload string) (h Hello, ok bool) {
	parts := strings.Split(payload, ",")
	if len(parts) != 8 {
		return h, false
	}
	port, err1 := strconv.ParseUint(parts[1], 10, 16)
	masterPort, err2 := strconv.ParseUint(parts[6], 10, 16)
	epoch, err3 := strconv.ParseUint(parts[7], 10, 64)
	if err1 != nil || err2 != nil || err3 != nil || port == 0 || parts[2] == "" {
		return h, false
	}
	return Hello{
		IP: parts[0], Port: int(port), RunID: parts[2], Name: parts[4],
		MasterHost: parts[5], MasterPort: int(masterPort), ConfigEpoch: epoch,
	}, true
}
