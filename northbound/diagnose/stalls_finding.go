package diagnose

import (
	"fmt"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/internal/text/bytesize"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// stallSummary sums up the hops into a group that causes a stall.
type stallSummary struct {
	senders []string
	// The first three are true if they hold for all hops, and holdsBack if it does for any.
	isOwnNode, saturated, isOver bool
	holdsBack                    bool
	waitingBytes, dropped        uint64
	longestWait                  time.Duration
}

func (s *stall) summary() stallSummary {
	sum := stallSummary{isOwnNode: true, saturated: true, isOver: true}
	for _, h := range s.lastHops {
		sum.senders = append(sum.senders, h.from)
		sum.isOwnNode, sum.saturated, sum.isOver = sum.isOwnNode && h.blocksSender, sum.saturated && h.saturated, sum.isOver && h.isOver
		sum.waitingBytes, sum.dropped = sum.waitingBytes+h.outbox.GetBytes(), sum.dropped+h.outbox.GetRecentlyDropped()
		sum.longestWait, sum.holdsBack = max(sum.longestWait, longestWait(h.outbox)), sum.holdsBack || h.outbox.GetHoldsBack()
	}
	slices.Sort(sum.senders)
	return sum
}

// finding describes the stall. Drops for a tenant have no impact, since they harm nobody else, and a
// tenant must not be able to set off the operators' pagers.
func (s *stall) finding(isTenant bool) *Finding {
	sum := s.summary()
	f := groupFinding(slimcppb.Reason_REASON_MESSAGES_STALLED, s.group, "%s", s.cause(sum)).withRemedy("%s", s.remedy(sum))
	for _, h := range s.lastHops {
		f.withRelated(linkSubject(h.from, h.to))
	}
	f.stalledHops, f.IsOver = s.congestedHops, sum.isOver
	switch {
	case sum.dropped > 0 && !isTenant:
		f.withImpact(Loss).withDetail("drops count for five minutes")
	case len(s.waitingGroups) == 0:
		f.withImpact(None)
	}
	switch {
	case len(s.waitingGroups) == 0:
		return f
	case sum.isOwnNode:
		f.withDetail("a site that this group dials may be the cause too, if no sidecar accepts that link")
	case sum.saturated:
		f.withDetail("an application that hangs on the machine of %s may be the cause too", joinFirstFew(sum.senders))
	}
	others := slices.DeleteFunc(slices.Clone(s.waitingGroups), func(group string) bool { return group == s.group })
	return f.withGroups(append([]string{s.group}, others...)...)
}

func (s *stall) cause(sum stallSummary) string {
	cause := fmt.Sprintf("group %s does not take its messages from %s", s.group, joinFirstFew(sum.senders))
	switch {
	case sum.isOver:
		return fmt.Sprintf("group %s did not take its messages from %s in time, and has lost %d of them",
			s.group, joinFirstFew(sum.senders), sum.dropped)
	case sum.isOwnNode:
		cause = fmt.Sprintf("group %s does not take its messages", s.group)
	case sum.saturated:
		cause += " fast enough"
	}
	if sum.waitingBytes > 0 || sum.dropped > 0 {
		cause += fmt.Sprintf(" (%s waiting for up to %v, %d dropped)", bytesize.Text(sum.waitingBytes), sum.longestWait, sum.dropped)
	}
	if len(s.waitingGroups) > 0 {
		cause += fmt.Sprintf(", and all messages from %s wait", groupsText(s.waitingGroups))
	} else if sum.holdsBack {
		cause += ", and its full outbox slows down the sites that send to it"
	}
	return cause
}

func (s *stall) remedy(sum stallSummary) string {
	remedy := fmt.Sprintf("restart the application in group %s that hangs or reads too slowly, or send it less", s.group)
	afterDrops := fmt.Sprintf("restart each member of a channel in group %s, since one with MLS can stay deaf after drops", s.group)
	switch {
	case sum.isOver:
		return afterDrops
	case sum.saturated:
		remedy = fmt.Sprintf("the line of group %s is full, or an application there reads too slowly: "+
			"send it less, or wait for acknowledgements", s.group)
	}
	if sum.dropped > 0 {
		remedy += "; then " + afterDrops
	}
	return remedy
}
