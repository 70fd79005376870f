package chart

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	autoscaling "k8s.io/api/autoscaling/v2"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	policy "k8s.io/api/policy/v1"
	rbac "k8s.io/api/rbac/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/json"
	"sigs.k8s.io/yaml"

	"kvorum/internal/need"
)

// scheme has the API groups that the charts may use.
var scheme = func() *runtime.Scheme {
	s := runtime.NewScheme()
	groups := runtime.NewSchemeBuilder(apps.AddToScheme, autoscaling.AddToScheme, batch.AddToScheme, core.AddToScheme,
		networking.AddToScheme, policy.AddToScheme, rbac.AddToScheme)
	if err := groups.AddToScheme(s); err != nil {
		panic(err)
	}
	return s
}()

const (
	ourChart     = "../../../contrib/chart"
	clusterChart = ourChart + "-cluster"
	namespace    = "shop"

	sentinels = "sentinel: {enabled: true}"
	cluster   = "architecture: cluster"
)

// release is what a chart renders.
type release struct {
	objects map[string]meta.Object // rendered objects, by KIND/NAME
	notes   string
}

func keyOf(o meta.Object) string {
	if u, ok := o.(*unstructured.Unstructured); ok {
		return u.GetKind() + "/" + u.GetName()
	}
	return reflect.TypeOf(o).Elem().Name() + "/" + o.GetName()
}

// find returns the object of a type with a name, nil if there is none.
func find[T any](objects map[string]meta.Object, name string) *T {
	o, _ := any(objects[reflect.TypeFor[T]().Name()+"/"+name]).(*T)
	return o
}

// every returns the objects of a type, in the order of their names.
func every[T any](objects map[string]meta.Object) (all []*T) {
	for _, key := range slices.Sorted(maps.Keys(objects)) {
		if o, ok := any(objects[key]).(*T); ok {
			all = append(all, o)
		}
	}
	return all
}

// renderChart renders a chart for the release "my". Later values win.
func renderChart(t *testing.T, dir string, values ...string) (*release, error) {
	t.Helper()
	helm := exec.Command(need.Program(t, "helm"), "install", "my", dir, "--namespace", namespace, "--dry-run=client", "--output", "yaml")
	helm.Env = []string{"HOME=" + t.TempDir()} // no cluster, no plugins
	files := t.TempDir()
	for i, text := range values {
		file := filepath.Join(files, strconv.Itoa(i)+".yaml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		helm.Args = append(helm.Args, "--values", strconv.Quote(file)) // the option takes CSV, and names of tests have commas
	}
	var stderr strings.Builder
	helm.Stderr = &stderr
	out, err := helm.Output()
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, &stderr)
	}

	var rendered struct {
		Manifest string
		Hooks    []struct{ Manifest string }
		Info     struct{ Notes string }
	}
	if err := yaml.Unmarshal(out, &rendered); err != nil {
		t.Fatal(err)
	}
	documents := strings.Split("\n"+rendered.Manifest, "\n---")
	for _, hook := range rendered.Hooks {
		documents = append(documents, hook.Manifest)
	}

	r := &release{objects: map[string]meta.Object{}, notes: rendered.Info.Notes}
	for _, document := range documents {
		if err := r.add([]byte(document + "\n")); err != nil {
			return nil, fmt.Errorf("%w\n%s", err, document)
		}
	}
	return r, nil
}

// add decodes a document. An unknown or repeated field is an error.
func (r *release) add(document []byte) error {
	var fields map[string]any
	if err := yaml.UnmarshalStrict(document, &fields); err != nil || fields == nil {
		return err
	}
	strict := json.NewSerializerWithOptions(json.DefaultMetaFactory, scheme, scheme, json.SerializerOptions{Yaml: true, Strict: true})
	decoded, _, err := strict.Decode(document, nil, nil)
	if runtime.IsNotRegisteredError(err) && fields["apiVersion"] == "monitoring.coreos.com/v1" {
		decoded, err = &unstructured.Unstructured{Object: fields}, nil
	}
	if err != nil {
		return err
	}
	o := decoded.(meta.Object)
	if r.objects[keyOf(o)] != nil {
		return fmt.Errorf("%s exists twice", keyOf(o))
	}
	r.objects[keyOf(o)] = o
	return nil
}

// render renders the chart kvorum, and checks the result by Kubernetes's rules.
func render(t *testing.T, values ...string) *release {
	t.Helper()
	return renderChecked(t, ourChart, values...)
}

// renderChecked renders a chart, and checks the result by Kubernetes's rules.
func renderChecked(t *testing.T, dir string, values ...string) *release {
	t.Helper()
	r, err := renderChart(t, dir, values...)
	if err != nil {
		t.Fatal(err)
	}
	for _, problem := range r.problems() {
		t.Error(problem)
	}
	return r
}
