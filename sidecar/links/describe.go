package links

import (
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/linkkey"
)

// AcceptedLinks returns the links that the sidecar has accepted, by their ids. t may be nil.
func (t *Trust) AcceptedLinks() map[string]*slimcppb.SiteLink {
	if t == nil {
		return nil
	}
	return t.gate.Links()
}

// GroupAt returns the neighbour whose sidecar accepts links at a HOST:PORT, or "" unless exactly one has
// that host. t may be nil.
func (t *Trust) GroupAt(address string) (group string) {
	host, ok := linkkey.CertificateHost(address)
	if t == nil || !ok {
		return ""
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, neighbour := range t.neighbours.GetNeighbours() {
		if !slices.Contains(neighbour.GetHosts(), host) {
			continue
		}
		if group != "" {
			return ""
		}
		group = neighbour.GetGroup()
	}
	return group
}
