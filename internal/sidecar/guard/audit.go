package guard

// An operator who is about to enforce needs every service that this would cut, and not only the busiest. So the
// log names each refused service of a tenant once. A tenant chooses its names, so both the lines and the memory
// are bounded. Libraries name each channel anew, as in acme/app/UUID, so one namespace gets only a share.
const maxListed, maxListedInNamespace = 256, 64

// listing has what the log has said of one tenant under the present rules.
type listing struct {
	services   map[refusedService]bool
	namespaces map[[2]uint64]int
}

type refusedService struct {
	reason reason
	name   Hashes
}

func newListing() *listing {
	return &listing{services: map[refusedService]bool{}, namespaces: map[[2]uint64]int{}}
}

// add reports whether a service gets its line. If it is the last one that fits, full says what has no room left.
func (l *listing) add(service refusedService) (isNew bool, full string) {
	namespace := [2]uint64(service.name[:2])
	if l.services[service] || len(l.services) == maxListed || l.namespaces[namespace] == maxListedInNamespace {
		return false, ""
	}
	l.services[service] = true
	l.namespaces[namespace]++
	switch {
	case len(l.services) == maxListed:
		return true, "tenant"
	case l.namespaces[namespace] == maxListedInNamespace:
		return true, "namespace"
	}
	return true, ""
}
