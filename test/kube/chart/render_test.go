package chart

import (
	"fmt"
	"io"
	"log/slog"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/json"
	"k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/yaml"
)

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.NewTextHandler(io.Discard, nil))) // Helm tells of the link in the chart at every load
	m.Run()
}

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
func renderChart(dir string, values ...string) (*release, error) {
	c, err := loader.Load(dir)
	if err != nil {
		return nil, err
	}
	given := map[string]any{}
	for _, text := range values {
		more, err := loader.LoadValues(strings.NewReader(text))
		if err != nil {
			return nil, err
		}
		given = loader.MergeMaps(given, more)
	}
	caps := common.DefaultCapabilities.Copy()
	caps.KubeVersion = common.KubeVersion{Version: "v1.34.0", Major: "1", Minor: "34"}
	all, err := util.ToRenderValues(c, given, common.ReleaseOptions{Name: "my", Namespace: namespace, IsInstall: true}, caps)
	if err != nil {
		return nil, err
	}
	files, err := engine.Render(c, all)
	if err != nil {
		return nil, err
	}
	r := &release{objects: map[string]meta.Object{}}
	for name, text := range files {
		if path.Base(name) == "NOTES.txt" {
			r.notes = text
			continue
		}
		for document := range strings.SplitSeq("\n"+text, "\n---") {
			if err := r.add([]byte(document)); err != nil {
				return nil, fmt.Errorf("%s: %w\n%s", name, err, document)
			}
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
	strict := json.NewSerializerWithOptions(json.DefaultMetaFactory, scheme.Scheme, scheme.Scheme, json.SerializerOptions{Yaml: true, Strict: true})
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
	r, err := renderChart(dir, values...)
	if err != nil {
		t.Fatal(err)
	}
	for _, problem := range r.problems() {
		t.Error(problem)
	}
	return r
}
