package mirror

// Route is the state of an installed route. The package's comment has the table of its events. The zero
// value is a route that the driver has just set.
type Route struct {
	origin origin
	memory memory
	text   text
	copies copies
}

// origin is who has set a route.
type origin uint8

const (
	// own means that this driver has set the route, and knew that the node lacked it.
	own origin = iota
	// unverified means that this driver has set the route while the mirror was only a guess, or before a
	// route list had shown that its last deletion worked. An older copy may have stayed.
	unverified
	// found means that the route is preexisting: this driver has not seen it set, or it was still there
	// after its deletion.
	found
	// foundUnverified means that the route is preexisting, and was unverified for the node's last driver.
	foundUnverified
)

// memory is whether the node remembers how to delete a route (protocol N6).
type memory uint8

const (
	// remembered means that nothing speaks against it.
	remembered memory = iota
	// withdrawn means that the node has withdrawn the route's name, which makes it forget. But a
	// withdrawal reaches the driver through the log, and may be older than the route.
	withdrawn
	// forgotten means that the route seems to be older than the node's stream.
	forgotten
	// refused means that the node has refused to delete the route. Only this state is certain.
	refused
)

// text is whether the node has a route with the pin's suffix on its name (protocol N14).
type text uint8

const (
	// presumedPlain means that this driver has not pinned the route. An earlier one may have.
	presumedPlain text = iota
	// plain means that the node's answer has shown that a preexisting route is not pinned.
	plain
	// pinned means that the driver has sent the pin, or has reason to take a preexisting route for pinned.
	pinned
)

// copies is how often the commands about a route may have set it.
type copies uint8

const (
	once copies = iota
	// maybeTwice means that an acknowledged deletion may leave a copy behind (E5).
	maybeTwice
)

// IsUndeletable reports whether the node has refused to delete the route.
func (r Route) IsUndeletable() bool { return r.memory == refused }

// MayBeForgotten reports whether there is a sign that the node has forgotten how to delete the route.
func (r Route) MayBeForgotten() bool { return r.memory != remembered }

// IsPresumedUndeletable reports whether the node is presumed unable to delete the route. A withdrawal alone does
// not count, since it may be older than the route. The node can delete a pin that this driver has set,
// even if it has forgotten the plain route.
func (r Route) IsPresumedUndeletable() bool {
	return r.memory == refused || r.memory == forgotten && r.text != pinned
}

// IsPreexisting reports whether the driver has found the route, and so does not know how it was set.
func (r Route) IsPreexisting() bool { return r.origin == found || r.origin == foundUnverified }

// IsUnverified reports whether the route was set before a route list had shown that the node lacked it.
func (r Route) IsUnverified() bool { return r.origin == unverified || r.origin == foundUnverified }

// IsInherited reports whether an earlier driver has, or may have, set the route. The node may then have
// two copies of it.
func (r Route) IsInherited() bool { return r.origin != own }

// IsPinned reports whether commands name the route with the pin's suffix.
func (r Route) IsPinned() bool { return r.text == pinned }

// IsTextUnknown reports whether the route is preexisting, and nothing has told yet whether it is pinned.
func (r Route) IsTextUnknown() bool { return r.IsPreexisting() && r.text == presumedPlain }

// MayHaveOtherText reports whether a deletion that the node has refused may succeed with the other text.
func (r Route) MayHaveOtherText() bool { return r.IsPreexisting() || r.copies == maybeTwice }

// MayOutlastDeletion reports whether there is a sign that an acknowledged deletion would leave a copy
// behind. A full state sets a plain route again if the node has forgotten it.
func (r Route) MayOutlastDeletion() bool {
	return r.copies == maybeTwice || r.MayBeForgotten() && r.text != pinned
}

// The methods below are the events. Each returns the route's next state.

func (r Route) onSetUnverified() Route {
	r.origin = unverified
	return r
}

func (r Route) onSetPinned() Route {
	r.text = pinned
	return r
}

func (r Route) onFound() Route {
	switch r.origin {
	case own:
		r.origin = found
	case unverified:
		r.origin = foundUnverified
	}
	return r
}

func (r Route) onAgeGuessed(age RouteAge) Route {
	switch {
	case age == SetBeforeStream && r.memory == remembered:
		r.memory = forgotten
	case age == AgeUnknown:
		r.copies = maybeTwice
	}
	return r
}

func (r Route) onWithdrawal() Route {
	if r.memory == remembered {
		r.memory = withdrawn
	}
	return r
}

// onFullState doubts a pinned route too, since SLIM does not promise that it stays deletable after a withdrawal.
func (r Route) onFullState() Route {
	if r.IsPreexisting() || r.text == pinned && r.MayBeForgotten() {
		r.copies = maybeTwice
	}
	return r
}

func (r Route) onPinSent() Route {
	r.text, r.copies = pinned, maybeTwice
	return r
}

// onPinAcknowledged ends the doubt only if the plain copy that the node has deleted was its only one.
func (r Route) onPinAcknowledged() Route {
	r = r.onPinSent()
	if !r.IsPreexisting() && !r.MayBeForgotten() {
		r.copies = once
	}
	return r
}

func (r Route) onShownPlain() Route {
	if r.text == presumedPlain {
		r.text = plain
	}
	return r
}

// onDeletionRefused drops all else that is known, since only the end of the connection removes the route now.
func (Route) onDeletionRefused() Route { return Route{memory: refused} }
