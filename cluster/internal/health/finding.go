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

// FindingsOf returns a finding of one reason for each cause that is not "".
func FindingsOf(reason slimcppb.Reason, causes ...string) (findings []Finding) {
	for _, cause := range causes {
		if cause != "" {
			findings = append(findings, Finding{Reason: reason, Cause: cause})
		}
	}
	return findings
}

// AddTo adds the finding to a replica's description of itself.
func (f Finding) AddTo(d *slimcppb.ReplicaDescription) {
	d.Findings = append(d.Findings, &slimcppb.Finding{Reason: f.Reason, Cause: f.Cause, Remedy: f.Remedy})
	d.Notes = append(d.Notes, f.Text())
}

// findingsIn returns the findings of a description. A replica of version 0.10.0 sends only their texts.
func findingsIn(d *slimcppb.ReplicaDescription) (findings []Finding) {
	if len(d.GetFindings()) == 0 {
		return FindingsOf(slimcppb.Reason_REASON_REPLICA_NOTE, d.GetNotes()...)
	}
	for _, found := range d.GetFindings() {
		findings = append(findings, Finding{Reason: found.GetReason(), Cause: found.GetCause(), Remedy: found.GetRemedy()})
	}
	return findings
}
