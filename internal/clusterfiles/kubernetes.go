package clusterfiles

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// In Kubernetes the replicas are the pods of one StatefulSet. A request says how many there are, and this
// file turns that into hosts, so that the rest of a run is the same as for machines.

const (
	// Workload is the chart's name for the StatefulSet and the Service.
	Workload = "slim-control"

	defaultNamespace = "slim"
	defaultPods      = 3
	maxPods          = 9
)

// Whatever these accept is safe in a command, and between double quotes in YAML.
var (
	validNamespace = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
	validImage     = regexp.MustCompile(`^[a-z0-9][A-Za-z0-9._/:@-]{0,400}[A-Za-z0-9_]$`)
)

// Kubernetes says where the pods of a cluster run.
type Kubernetes struct {
	Namespace string `json:"namespace"`
	Image     string `json:"image"`
}

// CheckNamespace refuses a name that Kubernetes would.
func CheckNamespace(name string) error {
	if !validNamespace.MatchString(name) {
		return fmt.Errorf("namespace %.80q: accepted are 1 to 63 lower-case letters, digits and '-', with a letter or digit at each end", name)
	}
	return nil
}

// check accepts empty fields, which a request may leave to the directory.
func (k Kubernetes) check() error {
	if k.Image != "" && !validImage.MatchString(k.Image) {
		return fmt.Errorf("image %.80q: accepted is a name such as registry.example.org/slim-cp:0.8.0", k.Image)
	}
	return CheckNamespace(cmp.Or(k.Namespace, defaultNamespace))
}

// serviceHost is the name at which the pods of this Kubernetes reach the replicas.
func (k Kubernetes) serviceHost() string { return Workload + "." + k.Namespace + ".svc" }

// podDomain is the domain in which each replica has its name.
func (k Kubernetes) podDomain() string { return Workload + "-replicas." + k.Namespace + ".svc" }

// placePods records what a request says about Kubernetes, and returns it with the hosts of the pods.
func (v *inventory) placePods(request Request) (Request, error) {
	switch isNew := len(v.Replicas) == 0; {
	case v.Kubernetes != nil:
	case isNew && request.Kubernetes:
		v.Kubernetes = &Kubernetes{Namespace: cmp.Or(request.Place.Namespace, defaultNamespace)}
	case request.Kubernetes:
		return request, errors.New("this directory has a cluster of machines: give one in Kubernetes another --dir")
	case request.Place != Kubernetes{} || request.Pods != 0:
		return request, errors.New("--image, --namespace and --replicas are for a cluster that is generated with --kubernetes")
	default:
		return request, nil
	}
	place := v.Kubernetes
	place.Image = cmp.Or(request.Place.Image, place.Image)
	switch {
	case place.Image == "":
		return request, errors.New(`--kubernetes needs --image: where you have pushed the result of "make image"`)
	case cmp.Or(request.Place.Namespace, place.Namespace) != place.Namespace:
		return request, fmt.Errorf("this directory has the cluster in the namespace %s: give another cluster another --dir", place.Namespace)
	case len(request.Hosts) > 0 || slices.ContainsFunc(request.Remove, v.namesReplica):
		return request, errors.New("in Kubernetes the replicas are numbered pods: say how many with --replicas, and name no host")
	}
	pods := cmp.Or(request.Pods, len(v.Replicas), defaultPods)
	for number := range pods {
		request.Hosts = append(request.Hosts, fmt.Sprintf("%s-%d.%s", Workload, number, place.podDomain()))
	}
	request.Remove = slices.Concat(request.Remove, v.hosts()[min(pods, len(v.Replicas)):])
	return request, nil
}

func (v *inventory) namesReplica(name string) bool {
	name = strings.ToLower(strings.TrimSuffix(name, "."))
	return v.hasReplica(name) || slices.Contains(v.hosts(), name)
}
