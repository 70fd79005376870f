package release

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvorum/internal/seed"
	"kvorum/test/kube/node"
)

var waitTimeout = flag.Duration("patience", 15*time.Minute, "longest wait for a condition or for Helm; it only ends tests that hang")

// worlds counts the worlds of this process.
var worlds atomic.Int32

// world is one namespace, with the release "my".
type world struct {
	*testing.T
	api         *node.API
	number      int
	namespace   string
	domain      string // what follows the name of a service in its full name
	name        string // full name of the release, which its secrets have
	helmVersion int
	random      *rand.Rand

	mu       sync.Mutex
	pods     map[string]*core.Pod // objects are replaced, never changed
	secrets  map[string]*core.Secret
	excused  map[string]bool // UIDs of the pods and IDs of the containers that the test has killed, or has reported
	exits    []string        // containers that should not have exited as they have
	logFiles []string        // logs of all containers so far, oldest first
}

func startNode(t *testing.T) *node.API {
	t.Helper()
	api, err := node.Start()
	if err != nil {
		t.Fatal(err)
	}
	return api
}

func newWorld(t *testing.T) *world {
	seed := seed.Of(t)
	w := &world{
		T: t, api: startNode(t), number: int(worlds.Add(1)), helmVersion: 4, random: rand.New(rand.NewPCG(seed, 0)),
		pods: map[string]*core.Pod{}, secrets: map[string]*core.Secret{}, excused: map[string]bool{},
	}
	w.namespace = fmt.Sprint("shop", w.number)
	w.domain = w.namespace + ".svc.cluster.local"
	t.Logf("namespace %s", w.namespace)
	w.must(w.api.Do(http.MethodPost, "/api/v1/namespaces", core.Namespace{ObjectMeta: meta.ObjectMeta{Name: w.namespace}}, nil))
	w.addVolumes()
	mirror(w, "secrets", w.secrets, func(*core.Secret) {})
	mirror(w, "pods", w.pods, w.observe)
	t.Cleanup(w.tearDown)
	return w
}

// mirror keeps a map equal to a collection of the namespace, and calls changed with the world locked.
func mirror[T any](w *world, collection string, objects map[string]*T, changed func(*T)) {
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() {
		err := node.Watch(ctx, w.api, w.path(collection), func(object *T, deleted bool) {
			w.mu.Lock()
			defer w.mu.Unlock()
			name := any(object).(meta.Object).GetName()
			objects[name] = object
			if deleted {
				delete(objects, name)
			}
			changed(object)
		})
		if err != nil {
			w.Error(err)
		}
	})
	w.Cleanup(func() {
		cancel()
		watching.Wait()
	})
}

// tearDown reports what has gone wrong unnoticed, and frees the CPU for the next test.
func (w *world) tearDown() {
	var all []string
	failedHooks := w.events("reason=FailedPreStopHook")
	w.locked(func() {
		for _, e := range failedHooks {
			if !w.excused[string(e.InvolvedObject.UID)] {
				w.Errorf("the preStop hook of %s/%s has failed: %s", e.InvolvedObject.Name, e.InvolvedObject.FieldPath, e.Message)
			}
		}
		for _, exit := range w.exits {
			w.Error(exit)
		}
		all = slices.Collect(maps.Keys(w.pods))
	})
	if w.Failed() {
		w.Logf("warnings of Kubernetes:\n%s\n%s", w.warnings(), w.logOf(""))
	}
	w.must(w.api.Do(http.MethodDelete, "/api/v1/namespaces/"+w.namespace, nil, nil))
	w.must(w.api.Do(http.MethodDelete, w.setsPath(), nil, nil))
	w.crash(all...)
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

// unless returns "" if a condition holds, else a text for await.
func unless(holds bool, otherwise ...any) string {
	if holds {
		return ""
	}
	return fmt.Sprintln(otherwise...)
}

// await waits until a check finds nothing wrong. A rolling update may take longer than wait.For allows, and at its pace the checks
// would starve the pods.
func (w *world) await(what string, wrong func() string) {
	w.Helper()
	for began := time.Now(); ; time.Sleep(min(50*time.Millisecond+time.Since(began)/10, time.Second)) {
		last := wrong()
		if last == "" {
			return
		}
		if time.Since(began) > *waitTimeout {
			w.Fatalf("waited %v in vain for %s: %s", *waitTimeout, what, last)
		}
	}
}

// path returns the API path of a collection or an object of the core group, such as "pods/NAME".
func (w *world) path(object string) string { return "/api/v1/namespaces/" + w.namespace + "/" + object }

func (w *world) setsPath() string { return "/apis/apps/v1/namespaces/" + w.namespace + "/statefulsets" }

func (w *world) create(collection string, object any) {
	w.Helper()
	w.must(w.api.Do(http.MethodPost, w.path(collection), object, nil))
}

func (w *world) kubectl(words ...string) string {
	w.Helper()
	out, err := node.Run(append([]string{"kubectl", "--namespace", w.namespace}, words...)...)
	w.must(err)
	return out
}

// shell runs a script in which kubectl uses the namespace.
func (w *world) shell(script string) {
	w.Helper()
	_, err := node.Run("bash", "-ec", `kubectl() { command kubectl --namespace `+w.namespace+` "$@"; }`+"\n"+script)
	w.must(err)
}

// runHelm returns when Helm's last hook has ended. It does not wait for the pods.
func (w *world) runHelm(words ...string) error {
	_, err := node.Run(append([]string{node.Helm(w.helmVersion), "--namespace", w.namespace, "--timeout", waitTimeout.String()}, words...)...)
	return err
}

// template returns the YAML documents that a chart renders, its hooks among them.
func (w *world) template(dir string, values ...string) []string {
	w.Helper()
	words := []string{node.Helm(w.helmVersion), "template", "my", dir, "--namespace", w.namespace, "--kube-version", "1.34.0"}
	manifest, err := node.Run(append(words, valueFlags(w.T, values)...)...)
	w.must(err)
	return strings.Split(manifest, "\n---")
}

// install installs a chart, or upgrades the release to it.
func (w *world) install(dir string, values ...string) error {
	w.Helper()
	if err := w.runHelm(append([]string{"upgrade", "--install", "--reset-values", "my", dir}, valueFlags(w.T, values)...)...); err != nil {
		return err
	}
	if w.name == "" {
		w.name = strings.TrimSuffix(w.statefulSets()[0].Spec.ServiceName, "-headless")
	}
	return nil
}

func chartFor(values []string) string {
	if slices.Contains(values, cluster) {
		return clusterChart
	}
	return ourChart
}

// helm installs our chart, or upgrades the release to it.
func (w *world) helm(values ...string) {
	w.Helper()
	w.must(w.install(chartFor(values), values...))
}

// refused fails unless an upgrade is refused with a text.
func (w *world) refused(want string, values ...string) {
	w.Helper()
	if err := w.install(chartFor(values), values...); !strings.Contains(fmt.Sprint(err), want) {
		w.Fatalf("the upgrade to %v: have %v, want %q", values, err, want)
	}
}

func (w *world) statefulSets() []apps.StatefulSet {
	w.Helper()
	var list apps.StatefulSetList
	w.must(w.api.Do(http.MethodGet, w.setsPath(), nil, &list))
	return list.Items
}

// settle waits until every stateful set has its pods, all of them ready and of the newest revision.
func (w *world) settle() {
	w.Helper()
	w.await("ready pods", func() string {
		total := 0
		for _, s := range w.statefulSets() {
			if s.Status.ObservedGeneration != s.Generation {
				return s.Name + " has an old status"
			}
			for i := range *s.Spec.Replicas {
				name := fmt.Sprint(s.Name, "-", i)
				if p := w.pod(name); !isAvailable(p) || p.Labels[apps.StatefulSetRevisionLabel] != s.Status.UpdateRevision {
					return name + " is not ready, or not of the newest revision"
				}
				total++
			}
		}
		return unless(len(w.podNames()) == total, "too many pods:", w.podNames())
	})
}

func isAvailable(p *core.Pod) bool {
	return p != nil && p.DeletionTimestamp == nil && slices.ContainsFunc(p.Status.Conditions, func(c core.PodCondition) bool {
		return c.Type == core.PodReady && c.Status == core.ConditionTrue
	})
}

// podNames returns the pods of the stateful sets.
func (w *world) podNames() (names []string) {
	w.locked(func() {
		for name, p := range w.pods {
			if p.Labels[apps.StatefulSetPodNameLabel] != "" {
				names = append(names, name)
			}
		}
	})
	slices.Sort(names)
	return names
}

func (w *world) pod(name string) (p *core.Pod) {
	w.locked(func() { p = w.pods[name] })
	return p
}

func (w *world) secret(name string) (s *core.Secret) {
	w.locked(func() { s = w.secrets[name] })
	return s
}

func (w *world) events(fieldSelector string) []core.Event {
	w.Helper()
	var list core.EventList
	w.must(w.api.Do(http.MethodGet, w.path("events?fieldSelector="+fieldSelector), nil, &list))
	return list.Items
}

// warnings returns the warning events of the namespace. They include the output of failed probes.
func (w *world) warnings() (text string) {
	w.Helper()
	for _, e := range w.events("type=Warning") {
		text += fmt.Sprintln(e.LastTimestamp.UTC().Format(time.TimeOnly), e.InvolvedObject.Name, strings.TrimSpace(e.Message))
	}
	return text
}
