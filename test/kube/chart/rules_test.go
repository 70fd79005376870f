package chart

import (
	"fmt"
	"slices"
	"strings"

	apps "k8s.io/api/apps/v1"
	autoscaling "k8s.io/api/autoscaling/v2"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	objectrules "k8s.io/apimachinery/pkg/api/validation"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	labelrules "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// checker collects what is wrong with one object after the other.
type checker struct {
	*release
	key   string
	found []string
}

func (c *checker) need(good bool, format string, args ...any) {
	if !good {
		c.found = append(c.found, c.key+": "+fmt.Sprintf(format, args...))
	}
}

func (c *checker) valid(what any, problems []string) {
	c.need(len(problems) == 0, "%v: %v", what, problems)
}

// problems returns what the API server would refuse, and references that lead nowhere.
func (r *release) problems() []string {
	c := &checker{release: r}
	for key, o := range r.objects {
		c.key = key
		errs := objectrules.ValidateObjectMetaAccessor(o, true, objectrules.NameIsDNSSubdomain, field.NewPath("metadata"))
		c.need(len(errs) == 0, "%v", errs)
		switch o := o.(type) {
		case *apps.StatefulSet:
			c.statefulSet(o)
		case *apps.Deployment:
			c.need(selects(o.Spec.Selector.MatchLabels, &o.Spec.Template), "the selector does not fit the pods")
			c.pod(&o.Spec.Template, nil)
		case *batch.Job:
			c.valid("name", validation.IsValidLabelValue(o.Name))
			c.pod(&o.Spec.Template, nil)
			for _, s := range every[core.Service](r.objects) {
				c.need(!selects(s.Spec.Selector, &o.Spec.Template), "the service %s leads to the job", s.Name)
			}
		case *core.Service:
			c.service(o)
		case *autoscaling.HorizontalPodAutoscaler:
			s := find[apps.StatefulSet](r.objects, o.Spec.ScaleTargetRef.Name)
			c.need(s != nil && s.Spec.Replicas == nil, "its set is missing, or has a number of pods that each upgrade would bring back")
		case *policy.PodDisruptionBudget:
			c.need((o.Spec.MinAvailable == nil) != (o.Spec.MaxUnavailable == nil), "it needs one of minAvailable and maxUnavailable")
			c.need(len(c.selected(o.Spec.Selector.MatchLabels)) == 1, "it does not select one set")
		}
	}
	return c.found
}

func selects(selector map[string]string, pod *core.PodTemplateSpec) bool {
	return labels.SelectorFromSet(selector).Matches(labels.Set(pod.Labels))
}

// selected returns the templates of the lasting pods that a selector selects.
func (c *checker) selected(selector map[string]string) (pods []*core.PodTemplateSpec) {
	for _, s := range every[apps.StatefulSet](c.objects) {
		pod := s.Spec.Template.DeepCopy()
		if name := selector[apps.StatefulSetPodNameLabel]; strings.HasPrefix(name, s.Name+"-") {
			pod.Labels[apps.StatefulSetPodNameLabel] = name
		}
		pods = append(pods, pod)
	}
	for _, d := range every[apps.Deployment](c.objects) {
		pods = append(pods, &d.Spec.Template)
	}
	return slices.DeleteFunc(pods, func(p *core.PodTemplateSpec) bool { return !selects(selector, p) })
}

func (c *checker) statefulSet(s *apps.StatefulSet) {
	c.valid("label with the revision", validation.IsValidLabelValue(s.Name+"-0123456789"))
	c.need(selects(s.Spec.Selector.MatchLabels, &s.Spec.Template), "the selector does not fit the pods")
	headless := find[core.Service](c.objects, s.Spec.ServiceName)
	c.need(headless != nil && headless.Spec.ClusterIP == "None" && selects(headless.Spec.Selector, &s.Spec.Template), "no headless service")
	var claims []string
	for _, claim := range s.Spec.VolumeClaimTemplates {
		claims = append(claims, claim.Name)
		c.need(len(claim.Spec.AccessModes) > 0 && claim.Spec.Resources.Requests.Storage().Sign() > 0, "claim %s asks for nothing", claim.Name)
	}
	c.pod(&s.Spec.Template, claims)
}

func (c *checker) pod(p *core.PodTemplateSpec, volumes []string) {
	errs := append(labelrules.ValidateLabels(p.Labels, field.NewPath("labels")), objectrules.ValidateAnnotations(p.Annotations, field.NewPath("annotations"))...)
	c.need(len(errs) == 0, "%v", errs)
	seen := map[string]bool{}
	once := func(kind string, name any) {
		c.need(!seen[fmt.Sprint(kind, name)], "%s %v exists twice", kind, name)
		seen[fmt.Sprint(kind, name)] = true
	}
	for _, v := range p.Spec.Volumes {
		volumes = append(volumes, v.Name)
	}
	for _, name := range volumes {
		once("volume", name)
		c.valid(name, validation.IsDNS1123Label(name))
	}
	account := p.Spec.ServiceAccountName
	c.need(!strings.HasPrefix(account, "my-") || find[core.ServiceAccount](c.objects, account) != nil, "no service account %s", account)
	for _, container := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		once("container", container.Name)
		c.valid(container.Name, validation.IsDNS1123Label(container.Name))
		for _, port := range container.Ports {
			once("port", port.Name)
			once("port", port.ContainerPort)
			c.valid(port.Name, append(validation.IsValidPortName(port.Name), validation.IsValidPortNum(int(port.ContainerPort))...))
		}
		for _, e := range container.Env {
			once("variable of "+container.Name, e.Name)
			c.valid(e.Name, validation.IsEnvVarName(e.Name))
		}
		for _, m := range container.VolumeMounts {
			once("mount of "+container.Name, m.MountPath)
			c.need(slices.Contains(volumes, m.Name), "no volume %s", m.Name)
		}
		for name, limit := range container.Resources.Limits {
			c.need(limit.Cmp(container.Resources.Requests[name]) >= 0, "the request of %s is above the limit", name)
		}
		for _, probe := range []*core.Probe{container.LivenessProbe, container.StartupProbe} {
			c.need(probe == nil || probe.SuccessThreshold <= 1, "successThreshold must be 1")
		}
	}
}

// portOf returns the number of the port of a pod to which a port of a service leads, 0 if there is none.
func portOf(pod *core.PodSpec, port *core.ServicePort) int32 {
	for _, container := range pod.Containers {
		for _, p := range container.Ports {
			if p.Name == port.TargetPort.StrVal {
				return p.ContainerPort
			}
		}
	}
	return port.TargetPort.IntVal
}

func (c *checker) service(s *core.Service) {
	c.valid("name", validation.IsDNS1035Label(s.Name))
	outside := s.Spec.Type == core.ServiceTypeNodePort || s.Spec.Type == core.ServiceTypeLoadBalancer
	c.need(outside || s.Spec.ExternalTrafficPolicy == "", "externalTrafficPolicy of an inner service")
	pods := c.selected(s.Spec.Selector)
	c.need(len(pods) > 0, "it selects no pods")
	for _, port := range s.Spec.Ports {
		c.valid(port.Name, append(validation.IsDNS1123Label(port.Name), validation.IsValidPortNum(int(port.Port))...))
		c.need(outside || port.NodePort == 0, "nodePort of an inner service")
		for _, pod := range pods {
			c.need(portOf(&pod.Spec, &port) != 0, "a pod has no port %s", port.TargetPort.String())
		}
	}
}

// forbidden returns the changes of an object that Kubernetes does not allow.
func forbidden(old, now meta.Object) (changes []string) {
	same := func(what string, a, b any) {
		if !equality.Semantic.DeepEqual(a, b) {
			changes = append(changes, fmt.Sprintf("%s: %s changes from %+v to %+v", keyOf(old), what, a, b))
		}
	}
	switch a := old.(type) {
	case *apps.StatefulSet:
		b := now.(*apps.StatefulSet)
		same("selector", a.Spec.Selector, b.Spec.Selector)
		same("serviceName", a.Spec.ServiceName, b.Spec.ServiceName)
		same("podManagementPolicy", a.Spec.PodManagementPolicy == apps.ParallelPodManagement, b.Spec.PodManagementPolicy == apps.ParallelPodManagement)
		same("volumeClaimTemplates", a.Spec.VolumeClaimTemplates, b.Spec.VolumeClaimTemplates)
	case *core.Service:
		same("clusterIP", a.Spec.ClusterIP, now.(*core.Service).Spec.ClusterIP)
	case *core.Secret:
		same("type", a.Type, now.(*core.Secret).Type)
	}
	return changes
}
