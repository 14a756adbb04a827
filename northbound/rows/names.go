package rows

import "github.com/slim-cp/slim-cp/fsm"

// The states of a name, or of one announcement.
const (
	Announced      = "ANNOUNCED"
	Refused        = "REFUSED"
	PartlyRefused  = "PARTLY_REFUSED"
	WouldBeRefused = "WOULD_BE_REFUSED"
)

// NameState returns the state of a name, and why its oldest refused announcer is refused.
func NameState(view *fsm.View, record *fsm.NameRecord) (state, why string) {
	refusal, refused := view.FirstRefusal(record)
	if !refused {
		return Announced, ""
	}
	if state = RefusalState(refusal); refusal.Enforced && len(view.ClassOf(record).Groups()) > 0 {
		state = PartlyRefused
	}
	return state, refusal.Announcer.NodeID + " " + refusal.Reason()
}

// RefusalState returns the state of an announcement that a rule refuses.
func RefusalState(refusal fsm.Refusal) string {
	if refusal.Enforced {
		return Refused
	}
	return WouldBeRefused
}
