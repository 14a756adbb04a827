package northbound

import (
	"github.com/slim-cp/slim-cp/northbound/diagnose"
)

// LogWarnings logs the limits that the fleet has reached, and the ids that two processes
// use. It costs a pass over the nodes.
func (s *Service) LogWarnings() {
	s.logUnsafeSecrets()
	in := s.diagnosisInput(s.reader.View())
	if found := diagnose.DuplicateIDFindings(in); len(found) > 0 {
		s.logger.Warn("duplicate node ids", "count", len(found), "first", found[0].Text())
	}
	reached := diagnose.LimitsReached(in)
	for _, limit := range diagnose.Limits() {
		if found := reached[limit]; len(found) > 0 {
			s.logger.Warn("limit reached", "limit", string(limit), "count", len(found), "first", found[0].Text())
		}
	}
}
