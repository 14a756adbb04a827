package guard

import (
	"errors"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/slim-cp/slim-cp/internal/sidecar/messages"
)

// maxSubscriptions bounds the names that are remembered for a connection. Only an application in a node's
// process subscribes over a link, to its channels.
const maxSubscriptions = 512

var errNegotiation = errors.New("a link that does not begin with its one negotiation")

// conduct judges the messages of one connection, and remembers those that have a lasting effect (protocol G3).
//
// A publication is over when it has passed. But the node keeps a subscription, and the type and id of
// a connection, until that ends. So when new rules forbid one of these, only the connection's end undoes it.
type conduct struct {
	group  string
	tally  *tally
	policy *Policy
	// judged and enforced are what the policy says of the group.
	judged, enforced bool
	last             lastPair

	negotiated bool
	linkID     string
	// subscriptions has an example for each name, and tooMany says that it lacks some.
	subscriptions map[Hashes]string
	tooMany       bool
	// flaw is the first thing that has reached the node, and that no rules would allow.
	flaw offence
}

type offence struct {
	reason  reason
	name    Hashes
	example string
}

func (c *conduct) adopt(policy *Policy) {
	c.policy, c.judged, c.enforced = policy, policy.judges(c.group), policy.enforces(c.group)
	c.last = lastPair{}
}

// judge reports whether the node gets a message. After an error it should get no more.
func (c *conduct) judge(kind protowire.Number, encoded []byte, size int64) (passes bool, _ error) {
	if c.negotiated == (kind == link) {
		return false, errNegotiation
	}
	c.negotiated = true
	if kind == publish && (!c.judged || size <= maxMessageBytes && c.last.matches(encoded)) {
		return true, nil
	}
	var h header
	if err := h.read(kind, encoded); err != nil {
		return false, err
	}
	why := allowed
	if c.judged {
		if why = c.policy.verdict(c.group, &h); why == allowed && h.isTooLarge(size) {
			why = tooLarge
		}
		c.count(why, h.nameAtFault(why), h.example)
	}
	switch {
	case why == allowed && kind == publish:
		c.last.keep(encoded)
		return true, nil
	case why == allowed || !c.enforced:
		c.remember(&h, size)
		return true, nil
	case kind == link, kind == acknowledgement: // These cannot be blanked.
		return false, errRefused
	}
	return false, nil
}

func (c *conduct) remember(h *header, size int64) {
	switch {
	case h.kind == link:
		c.linkID = h.linkID
	case h.kind != subscribe:
		return
	case c.subscriptions[h.destination.hashes] != "":
	case len(c.subscriptions) < maxSubscriptions:
		c.subscriptions[h.destination.hashes] = h.example()
	default:
		c.tooMany = true
	}
	why := h.flaw()
	if why == allowed && h.isTooLarge(size) {
		why = tooLarge
	}
	if why != allowed && c.flaw.reason == allowed {
		c.flaw = offence{why, h.destination.hashes, h.example()}
	}
}

// fail notes that the connection cannot be read any further.
func (c *conduct) fail(err error) {
	if !errors.Is(err, errRefused) && !errors.Is(err, messages.ErrPassedOn) {
		c.flaw = offence{reason: unreadable, example: err.Error()}
		c.count(unreadable, Hashes{}, err.Error)
	}
}

// review judges the past by new rules, and reports whether the connection must end.
func (c *conduct) review() (ends bool) {
	past := c.pastOffences()
	for _, o := range past {
		c.count(o.reason, o.name, func() string { return o.example })
	}
	return c.enforced && (len(past) > 0 || c.tooMany)
}

func (c *conduct) pastOffences() (past []offence) {
	if c.policy.isForeignLink(c.group, c.linkID) {
		past = append(past, offence{reason: foreignLink, example: (&header{kind: link, linkID: c.linkID}).example()})
	}
	for name, example := range c.subscriptions {
		if !c.policy.mayAnnounce(c.group, name) {
			past = append(past, offence{foreignName, name, example})
		}
	}
	if c.flaw.reason != allowed {
		past = append(past, c.flaw)
	}
	return past
}

func (c *conduct) count(why reason, name Hashes, example func() string) {
	if why != allowed && c.judged {
		c.tally.add(counterKey{c.group, why, c.enforced}, name, example)
	}
}
