package clusterfiles

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// In Kubernetes the replicas are the pods of one StatefulSet. A request gives their number, and this
// file turns that into hosts, so that the rest of a run is the same as for machines.

const (
	// Workload is the chart's name for the StatefulSet and the Service.
	Workload = "slim-control"

	defaultNamespace = "slim"
	defaultPods      = 3
	maxPods          = 9
)

// Any text that these patterns accept is safe in a shell command, and between double quotes in YAML.
var (
	validNamespace = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
	validImage     = regexp.MustCompile(`^[a-z0-9][A-Za-z0-9._/:@-]{0,400}[A-Za-z0-9_]$`)
)

// Kubernetes has the namespace and the image of a cluster's pods.
type Kubernetes struct {
	Namespace string `json:"namespace"`
	Image     string `json:"image"`
}

// CheckNamespace returns an error if name is not a valid Kubernetes namespace.
func CheckNamespace(name string) error {
	if !validNamespace.MatchString(name) {
		return fmt.Errorf("namespace %.80q: accepted are 1 to 63 lower-case letters, digits and '-', with a letter or digit at each end", name)
	}
	return nil
}

// validate checks the image and the namespace. It accepts empty fields, for which a request uses the
// directory's values.
func (k Kubernetes) validate() error {
	if k.Image != "" && !validImage.MatchString(k.Image) {
		return fmt.Errorf("image %.80q: accepted is a name such as registry.example.org/slim-cp:0.11.0", k.Image)
	}
	return CheckNamespace(cmp.Or(k.Namespace, defaultNamespace))
}

// serviceHost returns the DNS name of the Service by which other pods reach the replicas.
func (k Kubernetes) serviceHost() string { return Workload + "." + k.Namespace + ".svc" }

// podDomain returns the DNS domain in which each replica's pod has its own name.
func (k Kubernetes) podDomain() string { return Workload + "-replicas." + k.Namespace + ".svc" }

// resolvePods records a request's Kubernetes options in the inventory. It returns the request with the
// hosts of the pods added, and with the pods beyond the requested number listed in Remove.
func (v *inventory) resolvePods(request Request) (Request, error) {
	switch isNew := len(v.Replicas) == 0; {
	case v.Kubernetes != nil:
	case isNew && request.Kubernetes:
		v.Kubernetes = &Kubernetes{Namespace: cmp.Or(request.Placement.Namespace, defaultNamespace)}
	case request.Kubernetes:
		return request, errors.New("this directory has a cluster of machines: give one in Kubernetes another --dir")
	case request.Placement != Kubernetes{} || request.Pods != 0:
		return request, errors.New("--image, --namespace and --replicas are for a cluster that is generated with --kubernetes")
	default:
		return request, nil
	}
	placement := v.Kubernetes
	placement.Image = cmp.Or(request.Placement.Image, placement.Image)
	switch {
	case placement.Image == "":
		return request, errors.New(`--kubernetes needs --image: where you have pushed the result of "make image"`)
	case cmp.Or(request.Placement.Namespace, placement.Namespace) != placement.Namespace:
		return request, fmt.Errorf("this directory has the cluster in the namespace %s: give another cluster another --dir", placement.Namespace)
	case len(request.Hosts) > 0 || slices.ContainsFunc(request.Remove, v.isReplicaNameOrHost):
		return request, errors.New("in Kubernetes the replicas are numbered pods: say how many with --replicas, and name no host")
	}
	pods := cmp.Or(request.Pods, len(v.Replicas), defaultPods)
	for number := range pods {
		request.Hosts = append(request.Hosts, fmt.Sprintf("%s-%d.%s", Workload, number, placement.podDomain()))
	}
	request.Remove = slices.Concat(request.Remove, v.hosts()[min(pods, len(v.Replicas)):])
	return request, nil
}

func (v *inventory) isReplicaNameOrHost(name string) bool {
	name = strings.ToLower(strings.TrimSuffix(name, "."))
	return v.hasReplica(name) || slices.Contains(v.hosts(), name)
}
