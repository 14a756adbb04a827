package guard

// These limits bound how many refused services are logged for one tenant, in all and per namespace.
// Each service is logged once, since an operator who is about to enforce the rules needs all that would
// be refused, not only the busiest. The limits keep a tenant, who chooses its names, from filling the
// log and the memory. Libraries give each channel a new name, as in acme/app/UUID, so one namespace
// must not use up the whole limit.
const maxLoggedServices, maxLoggedPerNamespace = 256, 64

// loggedRefusals records which refused services of one tenant have been logged under the current rules.
type loggedRefusals struct {
	services         map[refusedService]bool
	countByNamespace map[[2]uint64]int
}

type refusedService struct {
	reason reason
	name   NameHashes
}

func newLoggedRefusals() *loggedRefusals {
	return &loggedRefusals{services: map[refusedService]bool{}, countByNamespace: map[[2]uint64]int{}}
}

// add records a refused service, and reports whether to log it. If it is the last one that fits, full
// names the limit that it has reached: "tenant" or "namespace".
func (l *loggedRefusals) add(service refusedService) (isNew bool, full string) {
	namespace := [2]uint64(service.name[:2])
	if l.services[service] || len(l.services) == maxLoggedServices || l.countByNamespace[namespace] == maxLoggedPerNamespace {
		return false, ""
	}
	l.services[service] = true
	l.countByNamespace[namespace]++
	switch {
	case len(l.services) == maxLoggedServices:
		return true, "tenant"
	case l.countByNamespace[namespace] == maxLoggedPerNamespace:
		return true, "namespace"
	}
	return true, ""
}
