package release

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvorum/test/kube/node"
)

const (
	volumesDir = "/var/lib/volumes/" // has a directory for each persistent volume, under its name
	claimsMax  = 12                  // most claims that a test makes
)

// newVolume returns an empty volume. It fits on no node that has its name as a label, which is how hold works.
func (w *world) newVolume(suffix any) *core.PersistentVolume {
	w.Helper()
	name := fmt.Sprint(w.namespace, "-", suffix)
	w.must(os.MkdirAll(volumesDir+name, 0o755))
	notHeld := core.NodeSelectorTerm{MatchExpressions: []core.NodeSelectorRequirement{{Key: name, Operator: core.NodeSelectorOpDoesNotExist}}}
	return &core.PersistentVolume{ObjectMeta: meta.ObjectMeta{Name: name}, Spec: core.PersistentVolumeSpec{
		Capacity:     core.ResourceList{core.ResourceStorage: resource.MustParse("8Gi")},
		AccessModes:  []core.PersistentVolumeAccessMode{core.ReadWriteOnce},
		NodeAffinity: &core.VolumeNodeAffinity{Required: &core.NodeSelector{NodeSelectorTerms: []core.NodeSelectorTerm{notHeld}}},
	}}
}

// addVolumes adds as many local volumes as a test can use up. The claims of all tests choose among them.
func (w *world) addVolumes() {
	w.Helper()
	for i := range claimsMax {
		v := w.newVolume(i)
		v.Spec.Local = &core.LocalVolumeSource{Path: volumesDir + v.Name}
		w.must(w.api.Do(http.MethodPost, "/api/v1/persistentvolumes", v, nil))
	}
}

// addHostPath reserves a volume for a claim, and returns its directory. The kubelet does not apply fsGroup to this kind of volume.
func (w *world) addHostPath(claim string) string {
	w.Helper()
	v := w.newVolume("host-path")
	v.Spec.HostPath = &core.HostPathVolumeSource{Path: volumesDir + v.Name}
	v.Spec.ClaimRef = &core.ObjectReference{Namespace: w.namespace, Name: claim}
	w.must(w.api.Do(http.MethodPost, "/api/v1/persistentvolumes", v, nil))
	return v.Spec.HostPath.Path
}

// volumeOf returns the name of a pod's data volume, "" if the pod has none yet.
func (w *world) volumeOf(pod string) string {
	w.Helper()
	var claims core.PersistentVolumeClaimList
	w.must(w.api.Do(http.MethodGet, w.path("persistentvolumeclaims?fieldSelector=metadata.name=redis-data-"+pod), nil, &claims))
	if len(claims.Items) == 0 {
		return ""
	}
	return claims.Items[0].Spec.VolumeName
}

// hold keeps the scheduler from placing the next pods with these names, until release.
func (w *world) hold(names ...string) { w.labelNode(names, "held") }

func (w *world) release(names ...string) { w.labelNode(names, nil) }

func (w *world) labelNode(pods []string, value any) {
	w.Helper()
	labels := map[string]any{}
	for _, pod := range pods {
		if volume := w.volumeOf(pod); volume != "" {
			labels[volume] = value
		}
	}
	w.must(w.api.Do(http.MethodPatch, "/api/v1/nodes/"+node.Name, map[string]any{"metadata": map[string]any{"labels": labels}}, nil))
}

// beginEnd deletes pods together, and returns those that existed. grace replaces their grace period unless it is nil.
func (w *world) beginEnd(names []string, grace *int64) (pods []*core.Pod) {
	for _, name := range names {
		if p := w.pod(name); p != nil {
			pods = append(pods, p)
			options := meta.DeleteOptions{GracePeriodSeconds: grace, Preconditions: meta.NewUIDPreconditions(string(p.UID))}
			_ = w.api.Do(http.MethodDelete, w.path("pods/"+name), options, nil) // the pod may be gone already; if it stays, awaitGone fails
		}
	}
	return pods
}

func (w *world) awaitGone(pods ...*core.Pod) {
	w.Helper()
	for _, p := range pods {
		w.await("the end of "+p.Name, func() string {
			now := w.pod(p.Name)
			return unless(now == nil || now.UID != p.UID, "it exists")
		})
	}
}

// delete is kubectl delete pod.
func (w *world) delete(names ...string) { w.awaitGone(w.beginEnd(names, nil)...) }

// crash is the loss of the pods' machines: no hook runs, and no connection is closed.
func (w *world) crash(names ...string) {
	w.Helper()
	var crashed []string
	for _, name := range names {
		if p := w.pod(name); p != nil {
			w.powerOff(p)
			crashed = append(crashed, name)
		}
	}
	w.awaitGone(w.beginEnd(crashed, new(int64(1)))...)
}

// powerOff takes a pod off the network, and kills its containers.
func (w *world) powerOff(p *core.Pod) {
	w.locked(func() { w.excused[string(p.UID)] = true })
	unplugged := false
	for _, c := range p.Status.ContainerStatuses {
		// Errors say that the container does not run, or no longer does.
		if pid, err := node.PID(c.ContainerID); err == nil {
			if !unplugged {
				_, err = node.Run("nsenter", "--target", strconv.Itoa(pid), "--net", "ip", "link", "set", "eth0", "down")
				unplugged = err == nil
			}
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	}
}

// lose crashes pods, and has them start with empty volumes.
func (w *world) lose(names ...string) {
	w.Helper()
	w.hold(names...)
	w.crash(names...)
	for _, name := range names {
		if volume := w.volumeOf(name); volume != "" {
			w.must(os.RemoveAll(volumesDir + volume))
			w.must(os.Mkdir(volumesDir+volume, 0o755))
		}
	}
	w.release(names...)
}

// kill kills one container, as the kernel does when memory is short. It returns when the kubelet has noticed.
func (w *world) kill(pod string, index int) {
	w.Helper()
	running := func() string {
		if p := w.pod(pod); p != nil && index < len(p.Status.ContainerStatuses) && p.Status.ContainerStatuses[index].State.Running != nil {
			return p.Status.ContainerStatuses[index].ContainerID
		}
		return ""
	}
	id := running()
	if pid, err := node.PID(id); err == nil {
		w.locked(func() { w.excused[id] = true })
		_ = syscall.Kill(pid, syscall.SIGKILL) // an error says that it has exited
		w.await("the end of a container of "+pod, func() string { return unless(running() != id, "it runs") })
	}
}

// observe looks at each new state of a pod, with the world locked.
func (w *world) observe(p *core.Pod) {
	w.keepLogs(p)
	if w.excused[string(p.UID)] || p.Spec.RestartPolicy != core.RestartPolicyAlways {
		return
	}
	for _, c := range p.Status.ContainerStatuses {
		for _, exit := range []*core.ContainerStateTerminated{c.State.Terminated, c.LastTerminationState.Terminated} {
			if exit == nil || exit.ContainerID == "" || w.excused[exit.ContainerID] || c.Image == node.RedisImage {
				continue
			}
			w.excused[exit.ContainerID] = true
			if p.DeletionTimestamp == nil {
				w.exits = append(w.exits, fmt.Sprintf("%s/%s has exited with status %d, by itself or because of a probe", p.Name, c.Name, exit.ExitCode))
			} else if exit.ExitCode == 128+int32(syscall.SIGKILL) {
				w.exits = append(w.exits, fmt.Sprintf("%s/%s has not exited within its grace period", p.Name, c.Name))
			}
		}
	}
}

// keepLogs makes hard links to the logs of a pod's containers, because the kubelet deletes them with the pod.
func (w *world) keepLogs(p *core.Pod) {
	const dir = "/var/log/pods/"
	paths, _ := filepath.Glob(fmt.Sprint(dir, p.Namespace, "_", p.Name, "_", p.UID, "/*/*.log")) // the pattern is valid
	for _, path := range paths {
		link := "/var/log/" + strings.ReplaceAll(strings.TrimPrefix(path, dir), "/", "_")
		if !slices.Contains(w.logFiles, link) && os.Link(path, link) == nil {
			w.logFiles = append(w.logFiles, link)
		}
	}
}

// logOf returns the logs of all pods so far whose names begin with a prefix.
func (w *world) logOf(prefix string) string {
	var all strings.Builder
	w.locked(func() {
		for _, path := range w.logFiles {
			if name := filepath.Base(path); strings.HasPrefix(name, w.namespace+"_"+prefix) {
				text, err := os.ReadFile(path)
				fmt.Fprintf(&all, "=== %s %s\n%s", name, unless(err == nil, err), text)
			}
		}
	})
	return all.String()
}
