package health

import slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"

// Finding is something that an operator should know about a replica or the cluster. Its reason decides
// which section of the manual helps.
type Finding struct {
	Reason slimcppb.Reason
	// Cause says what is wrong, and Remedy what to do. If Remedy is empty, the reason's general remedy applies.
	Cause, Remedy string
}

// Text returns the finding as one sentence.
func (f Finding) Text() string {
	if f.Remedy == "" {
		return f.Cause
	}
	return f.Cause + ": " + f.Remedy
}
