package chart

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"kvorum/internal/child"
	"kvorum/internal/wait"
	"kvorum/test/kube/box"
)

const apiHost = "kubernetes.default.svc.cluster.local"

// world is one namespace of a Kubernetes, with one release.
type world struct {
	*testing.T
	net    *box.Network
	dir    string
	random *rand.Rand
	last   *release // release that was installed last

	mu       sync.Mutex
	objects  map[string]meta.Object // objects are replaced, never changed
	pods     map[string]*pod
	held     map[string]bool       // pods that no machine takes
	services map[string]netip.Addr // addresses of the services that have one
	logs     map[string]*child.Log // log of each container, by POD/CONTAINER
	replaced []time.Time           // when a rolling update has deleted a pod
}

func newWorld(t *testing.T) *world {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	w := &world{
		T: t, dir: t.TempDir(), random: rand.New(rand.NewPCG(seed, 0)), last: &release{}, objects: map[string]meta.Object{},
		pods: map[string]*pod{}, held: map[string]bool{}, services: map[string]netip.Addr{}, logs: map[string]*child.Log{},
	}
	w.net = box.NewNetwork(t, domain+" svc.cluster.local cluster.local", w.resolve)
	w.serveAPI()
	var controller sync.WaitGroup
	controller.Go(func() {
		for ; t.Context().Err() == nil; time.Sleep(50 * time.Millisecond) { // the period of the controller; nothing is awaited
			w.locked(func() {
				for _, s := range every[apps.StatefulSet](w.objects) {
					w.reconcile(s)
				}
			})
		}
	})
	t.Cleanup(func() {
		controller.Wait()
		w.crash(w.podNames()...)
		if t.Failed() {
			for _, name := range slices.Sorted(maps.Keys(w.logs)) {
				t.Logf("log of %s:\n%s", name, w.logs[name].Text())
			}
		}
	})
	return w
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) locked(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
}

// helm installs the chart, or upgrades the release. It returns when the last hook has succeeded.
func (w *world) helm(values ...string) {
	w.Helper()
	w.apply(render(w.T, values...))
}

// apply does with rendered objects what Helm does.
func (w *world) apply(r *release) {
	w.Helper()
	verb := map[bool]string{true: "install", false: "upgrade"}[w.last.objects == nil]
	w.runHooks(r, "pre-"+verb)
	w.locked(func() {
		for key, o := range r.objects {
			if o.GetAnnotations()["helm.sh/hook"] != "" {
				continue
			}
			if old := w.objects[key]; old != nil {
				for _, change := range forbidden(old, o) {
					w.Error(change)
				}
			}
			w.objects[key] = o
			if s, ok := o.(*core.Service); ok && s.Spec.ClusterIP != "None" && !w.services[s.Name].IsValid() {
				w.serve(s)
			}
		}
		for key := range w.last.objects {
			if old := w.objects[key]; r.objects[key] == nil && old != nil && old.GetAnnotations()["helm.sh/resource-policy"] != "keep" {
				delete(w.objects, key)
			}
		}
	})
	w.last = r
	w.runHooks(r, "post-"+verb)
}

// runHooks makes the objects of the hooks for one moment, runs the jobs among them, and deletes them all.
func (w *world) runHooks(r *release, when string) {
	w.Helper()
	hooks := maps.Clone(r.objects)
	maps.DeleteFunc(hooks, func(_ string, o meta.Object) bool { return !strings.Contains(o.GetAnnotations()["helm.sh/hook"], when) })
	w.locked(func() { maps.Copy(w.objects, hooks) })
	for _, job := range every[batch.Job](hooks) {
		var p *pod
		w.locked(func() { p = w.startPod(job.Name, &job.Spec.Template, nil) })
		wait.For(w, "the end of the job "+job.Name, func() bool { return p.ended() })
		if w.Failed() {
			w.FailNow()
		}
	}
	w.locked(func() { maps.DeleteFunc(w.objects, func(key string, _ meta.Object) bool { return hooks[key] != nil }) })
}

// reconcile takes the next step of the controller of a stateful set.
func (w *world) reconcile(s *apps.StatefulSet) {
	ordered, count := s.Spec.PodManagementPolicy != apps.ParallelPodManagement, int(*s.Spec.Replicas)
	name := func(i int) string { return fmt.Sprint(s.Name, "-", i) }
	for i := range count {
		if w.pods[name(i)] == nil && !w.held[name(i)] {
			w.startPod(name(i), &s.Spec.Template, s)
		}
		if ordered && !w.pods[name(i)].available() {
			return
		}
	}
	const podsMax = 20
	for i := podsMax; i >= count; i-- {
		if p := w.pods[name(i)]; p != nil {
			if p.delete(); ordered {
				return
			}
		}
	}
	for i := count - 1; i >= 0; i-- {
		p := w.pods[name(i)]
		if p != nil && p.outdated(s) && p.delete() {
			w.replaced = append(w.replaced, time.Now())
		}
		if !p.available() {
			return
		}
	}
}

// settle waits until every stateful set has its pods, all of them ready and of the newest revision.
func (w *world) settle() {
	w.Helper()
	missing := ""
	wait.For(w, "ready pods", func() bool {
		w.locked(func() {
			total := 0
			missing = ""
			for _, s := range every[apps.StatefulSet](w.objects) {
				for i := range int(*s.Spec.Replicas) {
					total++
					name := fmt.Sprint(s.Name, "-", i)
					if p := w.pods[name]; !p.available() || p.outdated(s) {
						missing += " " + name + p.lastProbes()
					}
				}
			}
			if len(w.pods) > total {
				missing += " (too many pods)"
			}
		})
		return missing == "" || w.Failed()
	}, func() { w.Log("not ready:", missing) })
	if w.Failed() {
		w.FailNow()
	}
}

// scale is kubectl scale.
func (w *world) scale(set string, count int32) {
	w.locked(func() {
		s := find[apps.StatefulSet](w.objects, set).DeepCopy()
		s.Spec.Replicas = &count
		w.objects[keyOf(s)] = s
	})
}

func (w *world) podNames() (names []string) {
	w.locked(func() { names = slices.Sorted(maps.Keys(w.pods)) })
	return names
}

func (w *world) pod(name string) (p *pod) {
	w.locked(func() { p = w.pods[name] })
	return p
}

// hold keeps pods from being made anew, until release.
func (w *world) hold(names ...string) {
	w.locked(func() {
		for _, name := range names {
			w.held[name] = true
		}
	})
}

func (w *world) release(names ...string) {
	w.locked(func() {
		for _, name := range names {
			delete(w.held, name)
		}
	})
}

// end ends pods together, and waits until they are gone.
func (w *world) end(names []string, how func(*pod)) {
	var pods []*pod
	w.locked(func() {
		for _, name := range names {
			if p := w.pods[name]; p != nil {
				pods = append(pods, p)
				how(p)
			}
		}
	})
	for _, p := range pods {
		<-p.gone
	}
}

// delete is kubectl delete pod.
func (w *world) delete(names ...string) { w.end(names, func(p *pod) { p.delete() }) }

// crash is the loss of the pods' machines: no hook runs, and no connection is closed.
func (w *world) crash(names ...string) { w.end(names, (*pod).crash) }

// claim returns the folder of a claim.
func (w *world) claim(name string) string { return w.dir + "/claims/" + name }

// lose crashes pods, and has them start with empty volumes.
func (w *world) lose(names ...string) {
	w.hold(names...)
	w.crash(names...)
	for _, name := range names {
		w.must(os.RemoveAll(w.claim("redis-data-" + name)))
	}
	w.release(names...)
}

// resolve is the name service.
func (w *world) resolve(name string) (addresses []netip.Addr) {
	if name == apiHost {
		return []netip.Addr{w.net.Gateway}
	}
	name, ok := strings.CutSuffix(name, "."+domain)
	host, service, isPod := strings.Cut(name, ".")
	if !isPod {
		service = host
	}
	w.locked(func() {
		s := find[core.Service](w.objects, service)
		switch {
		case !ok || s == nil:
		case s.Spec.ClusterIP != "None" && !isPod:
			addresses = append(addresses, w.services[service])
		case s.Spec.ClusterIP == "None":
			for _, p := range w.endpoints(s) {
				if !isPod || p.name == host {
					addresses = append(addresses, p.host.Address)
				}
			}
		}
	})
	return addresses
}

// endpoints returns the pods to which a service leads. Without a ready one these are the pods that end and still serve, as with kube-proxy.
func (w *world) endpoints(s *core.Service) (pods []*pod) {
	var ending []*pod
	for _, p := range w.pods {
		switch {
		case !labels.SelectorFromSet(s.Spec.Selector).Matches(p.labels):
		case s.Spec.PublishNotReadyAddresses || p.available():
			pods = append(pods, p)
		case p.ready() && !p.crashed.Load():
			ending = append(ending, p)
		}
	}
	if pods == nil {
		return ending
	}
	return pods
}

// serve gives a service an address, and leads each connection to one of the pods that are ready then.
func (w *world) serve(s *core.Service) {
	address, err := w.net.AddAddress()
	w.must(err)
	w.services[s.Name] = address
	for _, port := range s.Spec.Ports {
		l, err := net.Listen("tcp", fmt.Sprint(address, ":", port.Port))
		w.must(err)
		w.Cleanup(func() { l.Close() })
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				go w.forward(conn, s.Name, port.Name)
			}
		}()
	}
}

func (w *world) forward(conn net.Conn, service, portName string) {
	defer conn.Close()
	var targets []string
	w.locked(func() {
		s := cmp.Or(find[core.Service](w.objects, service), &core.Service{})
		for _, port := range s.Spec.Ports {
			for _, p := range w.endpoints(s) {
				if number := portOf(&p.template.Spec, &port); port.Name == portName && number != 0 {
					targets = append(targets, fmt.Sprint(p.host.Address, ":", number))
				}
			}
		}
	})
	if len(targets) == 0 {
		return
	}
	to, err := net.DialTimeout("tcp", targets[rand.IntN(len(targets))], time.Second)
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(to, conn) // the end of either side ends both
		to.Close()
	}()
	_, _ = io.Copy(conn, to)
}
