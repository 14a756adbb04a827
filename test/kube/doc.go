// Package kube runs the Helm charts in a Kubernetes of one machine, with a real kubelet. The tests
// have the build tag "kube". "make kube-test" runs them, as root, on a machine with cgroup v1.
package kube
