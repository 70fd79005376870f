package chart

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"kvorum/certs"
	"kvorum/internal/child"
	"kvorum/test/kube/box"
)

var ourImage = sync.OnceValues(func() (*box.Image, error) { return box.Unpack(os.Getenv("KVORUM_IMAGE_TAG") + "-" + runtime.GOARCH) })

var bashImage = sync.OnceValues(func() (*box.Image, error) {
	return box.Unpack(os.Getenv("KVORUM_IMAGE_TAG") + "-bash-" + runtime.GOARCH)
})

// machineImage stands for an image with the real redis-server: the files of this machine.
const machineImage = "machine"

// pod is a pod and the kubelet's work for it.
type pod struct {
	w        *world
	name     string
	template *core.PodTemplateSpec
	labels   labels.Set // labels of the template, and those of patches; used with the world locked
	dir      string
	claims   []core.PersistentVolumeClaim
	isJob    bool
	host     *box.Host
	parts    []*container

	deleted, crashed atomic.Bool
	ending           chan struct{} // closed when the pod is deleted or crashes
	gone             chan struct{} // closed when all containers have ended
}

// container is one container of a pod, through all its restarts.
type container struct {
	*core.Container
	log       *child.Log
	running   atomic.Pointer[box.Container]
	ready     atomic.Bool
	killed    atomic.Bool            // the test has killed the process, so a restart is no failure
	lastProbe atomic.Pointer[string] // output of the last probe that has failed
}

// startPod makes a pod. set is nil for the pod of a job. The world must be locked.
func (w *world) startPod(name string, template *core.PodTemplateSpec, set *apps.StatefulSet) *pod {
	p := &pod{w: w, name: name, template: template, labels: maps.Clone(template.Labels), isJob: set == nil, ending: make(chan struct{}), gone: make(chan struct{})}
	if set != nil {
		p.claims, p.labels[apps.StatefulSetPodNameLabel] = set.Spec.VolumeClaimTemplates, name
	}
	host, err := w.net.AddHost(name)
	dir, err2 := os.MkdirTemp(w.dir, name)
	if err = errors.Join(err, err2); err != nil {
		panic(err)
	}
	p.host, p.dir, w.pods[name] = host, dir, p
	for i := range template.Spec.Containers {
		c := &container{Container: &template.Spec.Containers[i]}
		key := name + "/" + c.Name
		c.log = cmp.Or(w.logs[key], &child.Log{})
		w.logs[key], p.parts = c.log, append(p.parts, c)
		fmt.Fprintf(c.log, "=== new pod at %s\n", host.Address)
	}
	go func() {
		p.initialize()
		var all sync.WaitGroup
		for _, c := range p.parts {
			all.Go(func() { p.run(c) })
		}
		all.Wait()
		w.locked(func() { delete(w.pods, name) })
		host.Remove()
		close(p.gone)
	}()
	return p
}

// available reports whether a pod exists, is ready, and is not about to end.
func (p *pod) available() bool {
	return p != nil && !p.deleted.Load() && p.ready()
}

func (p *pod) ready() bool {
	return !slices.ContainsFunc(p.parts, func(c *container) bool { return !c.ready.Load() })
}

// outdated reports whether the template of a set has changed since the pod was made.
func (p *pod) outdated(s *apps.StatefulSet) bool {
	return !reflect.DeepEqual(p.template, &s.Spec.Template)
}

func (p *pod) lastProbes() (text string) {
	if p == nil {
		return " (no pod)"
	}
	for _, c := range p.parts {
		if out := c.lastProbe.Load(); out != nil && !c.ready.Load() {
			text += " (" + *out + ")"
		}
	}
	return text
}

func (p *pod) ended() bool {
	select {
	case <-p.gone:
		return true
	default:
		return false
	}
}

// delete begins the end of the pod, and reports whether it had not begun before.
func (p *pod) delete() bool {
	first := !p.deleted.Swap(true)
	if first {
		close(p.ending)
	}
	return first
}

func (p *pod) crash() {
	p.crashed.Store(true)
	p.host.Unplug()
	p.delete()
	for _, c := range p.parts {
		if b := c.running.Load(); b != nil {
			b.Signal(os.Kill)
		}
	}
}

// kill kills one container, as the kernel does when memory is short. The kubelet starts it again.
func (p *pod) kill(index int) {
	if b := p.parts[index].running.Load(); b != nil && b.Alive() {
		p.parts[index].killed.Store(true)
		b.Kill()
	}
}

// initialize runs the containers that come before the others.
func (p *pod) initialize() {
	for i := range p.template.Spec.InitContainers {
		c := &container{Container: &p.template.Spec.InitContainers[i], log: p.parts[0].log}
		if b, err := p.start(c); err != nil || b.Status() != 0 {
			p.w.Errorf("%s/%s has failed: %v", p.name, c.Name, err)
		}
	}
}

func (p *pod) start(c *container) (*box.Container, error) {
	var spec box.Spec
	var err error
	if p.w.locked(func() { spec, err = p.spec(c) }); err != nil {
		return nil, err
	}
	return box.Start(spec)
}

// run runs a container until its pod ends, or until a job has done its work.
func (p *pod) run(c *container) {
	for !p.deleted.Load() {
		b, err := p.start(c)
		if err != nil {
			p.w.Errorf("%s/%s cannot start: %v", p.name, c.Name, err)
			return
		}
		c.running.Store(b)
		ctx, stop := context.WithCancel(context.Background())
		var probes sync.WaitGroup
		probes.Go(func() { p.probe(ctx, c, b) })
		select {
		case <-b.Done():
		case <-p.ending:
		}
		stop()
		if b.Alive() {
			p.terminate(c, b)
		}
		probes.Wait()
		c.ready.Store(false)
		if !p.deleted.Load() && !c.killed.Swap(false) {
			if !p.isJob || b.Status() != 0 {
				p.w.Errorf("%s/%s has ended with status %d", p.name, c.Name, b.Status())
			}
			return
		}
	}
}

// terminate runs the hook of a container and sends SIGTERM. It is a failure if the grace period does not do.
func (p *pod) terminate(c *container, b *box.Container) {
	defer b.Kill()
	if p.crashed.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(*p.template.Spec.TerminationGracePeriodSeconds)*time.Second)
	defer cancel()
	if c.Lifecycle != nil && c.Lifecycle.PreStop != nil {
		if out, err := b.Exec(ctx, c.Lifecycle.PreStop.Exec.Command...); err != nil && b.Alive() && !p.crashed.Load() {
			p.w.Errorf("the hook of %s/%s has failed: %v: %s", p.name, c.Name, err, out)
		}
	}
	b.Terminate(ctx)
	select {
	case <-b.Done():
	case <-ctx.Done():
		p.w.Errorf("%s/%s has not ended within its grace period", p.name, c.Name)
	}
}

// probe runs the probes of a container. It is a failure if the kubelet would kill the container.
func (p *pod) probe(ctx context.Context, c *container, b *box.Container) {
	// watch calls result after each run of a probe, with the number of failures in a row, until result returns false.
	watch := func(probe *core.Probe, result func(failures int32) bool) {
		pause := time.Duration(probe.InitialDelaySeconds) * time.Second
		for failures := int32(0); ; pause = time.Duration(probe.PeriodSeconds) * time.Second {
			select {
			case <-ctx.Done():
				return
			case <-time.After(pause):
			}
			limited, cancel := context.WithTimeout(ctx, time.Duration(probe.TimeoutSeconds)*time.Second)
			out, err := p.probeOnce(limited, probe, b)
			cancel()
			if failures++; err == nil {
				failures = 0
			} else {
				c.lastProbe.Store(&out)
			}
			if ctx.Err() != nil || !result(failures) {
				return
			}
		}
	}
	survives := func(probe *core.Probe, failures int32) bool {
		if failures >= probe.FailureThreshold {
			p.w.Errorf("a probe would have %s/%s killed: %s", p.name, c.Name, *c.lastProbe.Load())
		}
		return failures < probe.FailureThreshold
	}
	if probe := c.StartupProbe; probe != nil {
		watch(probe, func(failures int32) bool { return failures > 0 && survives(probe, failures) })
	}
	var liveness sync.WaitGroup
	defer liveness.Wait()
	if probe := c.LivenessProbe; probe != nil {
		liveness.Go(func() { watch(probe, func(failures int32) bool { return survives(probe, failures) }) })
	}
	if c.ReadinessProbe == nil {
		c.ready.Store(true)
		return
	}
	watch(c.ReadinessProbe, func(failures int32) bool {
		if failures == 0 || failures >= c.ReadinessProbe.FailureThreshold {
			c.ready.Store(failures == 0)
		}
		return true
	})
}

func (p *pod) probeOnce(ctx context.Context, probe *core.Probe, b *box.Container) (string, error) {
	if get := probe.HTTPGet; get != nil {
		return fetch(ctx, fmt.Sprintf("http://%s:%d%s", p.host.Address, get.Port.IntVal, get.Path), "")
	}
	return b.Exec(ctx, probe.Exec.Command...)
}

// fetch returns the page at a URL. host, unless it is empty, is the name under which a browser asks for it.
func fetch(ctx context.Context, url, host string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	request.Host = host
	reply, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return err.Error(), err
	}
	defer reply.Body.Close()
	text, err := io.ReadAll(reply.Body)
	if reply.StatusCode != http.StatusOK {
		err = errors.New(reply.Status)
	}
	return string(text), err
}

// spec returns what a container is started with. The world must be locked.
func (p *pod) spec(c *container) (s box.Spec, err error) {
	s = box.Spec{
		Host: p.host, Args: c.Args, Log: c.log, User: int(*c.SecurityContext.RunAsUser), Group: int(*cmp.Or(c.SecurityContext.RunAsGroup, new(int64))),
		Env: []string{"HOSTNAME=" + p.name, "KUBERNETES_SERVICE_HOST=" + apiHost, "KUBERNETES_SERVICE_PORT=443"},
	}
	for _, word := range c.Command {
		s.Command = append(s.Command, strings.ReplaceAll(word, "$$", "$"))
	}
	switch {
	case c.Image == machineImage:
		s.Image = &box.Image{Root: "/", Cwd: "/", Env: []string{"PATH=" + os.Getenv("PATH")}}
	case strings.HasSuffix(c.Image, "-bash"):
		s.Image, err = bashImage()
	default:
		s.Image, err = ourImage()
	}
	if err != nil {
		return s, err
	}
	for _, e := range c.Env {
		value, err := p.value(c, &e)
		if err != nil {
			return s, err
		}
		s.Env = append(s.Env, e.Name+"="+value)
	}
	for _, m := range c.VolumeMounts {
		dir, err := p.volume(m.Name)
		if dir += "/" + m.SubPath; err == nil && m.SubPath != "" {
			err = p.ownedFolder(dir)
		}
		if err != nil {
			return s, err
		}
		s.Mounts = append(s.Mounts, box.Mount{From: dir, To: m.MountPath, ReadOnly: m.ReadOnly})
	}
	if mount := p.template.Spec.AutomountServiceAccountToken; mount == nil || *mount {
		err = project(p.dir+"/account", map[string][]byte{"ca.crt": p.w.authority(), "token": []byte(p.template.Spec.ServiceAccountName)})
		s.Mounts = append(s.Mounts, box.Mount{From: p.dir + "/account", To: "/var/run/secrets/kubernetes.io/serviceaccount", ReadOnly: true})
	}
	return s, err
}

// authority returns the certificate of the API server's authority.
func (w *world) authority() []byte {
	text, _ := os.ReadFile(w.dir + "/api/" + certs.CreatedCA) // without the authority the container fails
	return text
}

// value returns the value of a variable.
func (p *pod) value(c *container, e *core.EnvVar) (string, error) {
	from := e.ValueFrom
	switch {
	case from == nil:
		return e.Value, nil
	case from.FieldRef != nil && from.FieldRef.FieldPath == "metadata.name":
		return p.name, nil
	case from.FieldRef != nil && from.FieldRef.FieldPath == "status.podIP":
		return p.host.Address.String(), nil
	case from.ResourceFieldRef != nil && from.ResourceFieldRef.Resource == "limits.memory":
		return strconv.FormatInt(c.Resources.Limits.Memory().Value(), 10), nil
	case from.ResourceFieldRef != nil && from.ResourceFieldRef.Resource == "requests.cpu":
		return strconv.FormatInt(c.Resources.Requests.Cpu().Value(), 10), nil
	case from.ConfigMapKeyRef != nil:
		if value, ok := cmp.Or(find[core.ConfigMap](p.w.objects, from.ConfigMapKeyRef.Name), &core.ConfigMap{}).Data[from.ConfigMapKeyRef.Key]; ok {
			return value, nil
		}
	case from.SecretKeyRef != nil:
		if value, ok := cmp.Or(find[core.Secret](p.w.objects, from.SecretKeyRef.Name), &core.Secret{}).Data[from.SecretKeyRef.Key]; ok {
			return string(value), nil
		}
	}
	return "", fmt.Errorf("the variable %s has no value", e.Name)
}

// ownedFolder makes a folder that belongs to root and the pod's fsGroup.
func (p *pod) ownedFolder(dir string) error {
	return errors.Join(os.MkdirAll(dir, 0o755), os.Chown(dir, 0, int(*p.template.Spec.SecurityContext.FSGroup)), os.Chmod(dir, 0o775|os.ModeSetgid))
}

// volume returns the folder of a volume, with the files that its secret or ConfigMap has now. The world must be locked.
func (p *pod) volume(name string) (dir string, err error) {
	if slices.ContainsFunc(p.claims, func(c core.PersistentVolumeClaim) bool { return c.Name == name }) {
		dir = p.w.claim(name + "-" + p.name)
		return dir, p.ownedFolder(dir)
	}
	v := p.template.Spec.Volumes[slices.IndexFunc(p.template.Spec.Volumes, func(v core.Volume) bool { return v.Name == name })]
	dir, files := p.dir+"/"+name, map[string][]byte{}
	switch {
	case v.EmptyDir != nil:
		return dir, p.ownedFolder(dir)
	case v.Projected != nil:
		for _, source := range v.Projected.Sources {
			if token := source.ServiceAccountToken; token != nil {
				files[token.Path] = []byte(p.template.Spec.ServiceAccountName)
			} else if source.ConfigMap.Name == "kube-root-ca.crt" {
				files[source.ConfigMap.Items[0].Path] = p.w.authority()
			}
		}
	case v.ConfigMap != nil && find[core.ConfigMap](p.w.objects, v.ConfigMap.Name) != nil:
		for file, text := range find[core.ConfigMap](p.w.objects, v.ConfigMap.Name).Data {
			files[file] = []byte(text)
		}
	case v.Secret != nil && find[core.Secret](p.w.objects, v.Secret.SecretName) != nil:
		data := find[core.Secret](p.w.objects, v.Secret.SecretName).Data
		for _, item := range v.Secret.Items {
			files[item.Path] = data[item.Key]
		}
		if v.Secret.Items == nil {
			files = data
		}
	case v.Secret == nil || v.Secret.Optional == nil || !*v.Secret.Optional:
		return "", fmt.Errorf("the volume %s has no source", name)
	}
	return dir, project(dir, files)
}

// project writes files as the kubelet does: each is a link through ..data, which leads to all new files at once.
func project(dir string, files map[string][]byte) error {
	version := fmt.Sprint("..", time.Now().UnixNano())
	errs := []error{os.MkdirAll(dir+"/"+version, 0o755)}
	for name, text := range files {
		errs = append(errs, os.WriteFile(dir+"/"+version+"/"+name, text, 0o644))
		_ = os.Symlink("..data/"+name, dir+"/"+name) // the link exists from the second time on
	}
	return errors.Join(append(errs, os.Symlink(version, dir+"/..next"), os.Rename(dir+"/..next", dir+"/..data"))...)
}

// renew replaces a secret, and its files in all pods.
func (w *world) renew(s *core.Secret) {
	w.locked(func() {
		w.objects[keyOf(s)] = s
		for _, p := range w.pods {
			for _, v := range p.template.Spec.Volumes {
				if v.Secret != nil && v.Secret.SecretName == s.Name {
					_, err := p.volume(v.Name)
					w.must(err)
				}
			}
		}
	})
}
