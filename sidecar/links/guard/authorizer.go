package guard

import (
	"errors"

	"github.com/slim-cp/slim-cp/sidecar/links/messages"
)

// maxSubscriptions bounds the subscriptions that the guard records for one connection. Subscriptions
// over a link come only from an application inside a node's process, for its channels.
const maxSubscriptions = 512

var errNegotiation = errors.New("a link that does not begin with its one negotiation")

// authorizer authorizes the messages of one connection, and records those that have a lasting effect
// (protocol G3).
//
// A publication leaves no state in the node. But the node keeps a connection's subscriptions, type and
// id until the connection ends. So when new rules forbid one of these, the connection must be closed.
type authorizer struct {
	group    string
	refusals *refusalCounter
	policy   *Policy
	// isTenant is true if the policy checks the group's messages, and enforced if it also blocks the
	// refused ones.
	isTenant, enforced bool
	lastAllowedNames   namePair

	linkNegotiated bool
	linkID         string
	// logTextBySubscription maps each subscribed name to a description for the log.
	logTextBySubscription map[NameHashes]string
	// subscriptionsOverflowed is true if a subscription was not recorded because of maxSubscriptions.
	subscriptionsOverflowed bool
	// firstViolation is the first message that was passed to the node although it is invalid under any
	// rules, such as one with a forged name.
	firstViolation violation
}

type violation struct {
	reason  reason
	name    NameHashes
	example string
}

func (c *authorizer) setPolicy(policy *Policy) {
	c.policy, c.isTenant, c.enforced = policy, policy.isTenant(c.group), policy.enforces(c.group)
	c.lastAllowedNames = namePair{}
}

// authorize reports whether a message may pass to the node. After an error no further message should pass.
func (c *authorizer) authorize(kind messages.Kind, encoded []byte, size int64) (passes bool, _ error) {
	if c.linkNegotiated == (kind == link) {
		return false, errNegotiation
	}
	c.linkNegotiated = true
	if kind == publish && (!c.isTenant || size <= maxMessageBytes && c.lastAllowedNames.matches(encoded)) {
		return true, nil
	}
	h, err := readHeader(kind, encoded)
	if err != nil {
		return false, err
	}
	why := allowed
	if c.isTenant {
		if why = c.policy.verdict(c.group, &h); why == allowed && h.isTooLarge(size) {
			why = tooLarge
		}
		c.countRefusal(why, h.nameAtFault(why), h.describe)
	}
	switch {
	case why == allowed && kind == publish:
		c.lastAllowedNames.store(encoded)
		return true, nil
	case why == allowed || !c.enforced:
		c.recordConnectionState(&h, size)
		return true, nil
	case kind == link, kind == acknowledgement: // These kinds cannot be overwritten so that the node discards them, so end the connection.
		return false, errRefused
	}
	return false, nil
}

func (c *authorizer) recordConnectionState(h *header, size int64) {
	switch {
	case h.kind == link:
		c.linkID = h.linkID
	case h.kind != subscribe:
		return
	case c.logTextBySubscription[h.destination.Hashes] != "":
	case len(c.logTextBySubscription) < maxSubscriptions:
		c.logTextBySubscription[h.destination.Hashes] = h.describe()
	default:
		c.subscriptionsOverflowed = true
	}
	why := h.ruleIndependentViolation()
	if why == allowed && h.isTooLarge(size) {
		why = tooLarge
	}
	if why != allowed && c.firstViolation.reason == allowed {
		c.firstViolation = violation{why, h.destination.Hashes, h.describe()}
	}
}

// recordUnreadable records and counts a violation when the connection cannot be parsed any further.
func (c *authorizer) recordUnreadable(err error) {
	if !errors.Is(err, errRefused) && !errors.Is(err, messages.ErrAlreadyForwarded) {
		c.firstViolation = violation{reason: unreadable, example: err.Error()}
		c.countRefusal(unreadable, NameHashes{}, err.Error)
	}
}

// recheckRecordedState checks the connection's recorded state against new rules, and reports whether the
// connection must be closed.
func (c *authorizer) recheckRecordedState() (ends bool) {
	past := c.recordedViolations()
	for _, o := range past {
		c.countRefusal(o.reason, o.name, func() string { return o.example })
	}
	return c.enforced && (len(past) > 0 || c.subscriptionsOverflowed)
}

func (c *authorizer) recordedViolations() (past []violation) {
	if c.policy.isOtherGroupsLink(c.group, c.linkID) {
		past = append(past, violation{reason: foreignLink, example: (&header{kind: link, linkID: c.linkID}).describe()})
	}
	for name, example := range c.logTextBySubscription {
		if !c.policy.mayAnnounce(c.group, name) {
			past = append(past, violation{foreignName, name, example})
		}
	}
	if c.firstViolation.reason != allowed {
		past = append(past, c.firstViolation)
	}
	return past
}

func (c *authorizer) countRefusal(why reason, name NameHashes, example func() string) {
	if why != allowed && c.isTenant {
		c.refusals.add(counterKey{c.group, why, c.enforced}, name, example)
	}
}
