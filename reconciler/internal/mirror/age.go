package mirror

// RouteAge is a driver's guess of when an inherited route over an incoming connection was set. The
// node can no longer delete a route that is older than its stream (protocol N6).
type RouteAge int

const (
	// SetInStream means that the route was set since the node's stream began.
	SetInStream RouteAge = iota
	// SetBeforeStream means that the route is older than the stream. A full state leaves it out.
	SetBeforeStream
	// AgeUnknown means that either is possible. A full state names the route, since the node would
	// otherwise delete a newer one. That sets an older one twice, and an earlier leader may have done
	// so already.
	AgeUnknown
)
