package diagnose

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// stopDuplicate is the remedy for what may follow from a duplicate.
const stopDuplicate = "first stop one of the two processes with the id %s"

// duplicate finds a node whose id seems to be that of two processes (protocol S4). The applications of
// the process without the commands get no routes.
func (c *checker) duplicate(node *fsm.Node) *Finding {
	if node.SharesID() {
		return sharedID(node)
	}
	older, newer, certain := node.Duplicate(c.view.Clock())
	overlap := certain
	if !certain {
		older, newer, overlap = node.Overlap(c.view.Clock())
	}
	if !overlap {
		return nil
	}
	f := aboutNode(slimcppb.Reason_REASON_DUPLICATE_NODE_ID, node, "two processes with one id: %s", node.ID).
		withDetail("it has been connected from %s since %s and from %s since %s; the later one gets the commands",
			older.PeerAddress, c.at(older.RegisteredAt), newer.PeerAddress, c.at(newer.RegisteredAt))
	switch {
	case certain:
		f.Cause += fmt.Sprintf(", from %s and %s", older.PeerAddress, newer.PeerAddress)
	case older.Held || newer.Held: // A sidecar has only one stream at a time.
		f.Cause = fmt.Sprintf("node %s has two sidecars connected, so probably two processes have its id", node.ID)
		f.withImpact(Unknown).withDetail("a proxy that keeps a dead stream open looks the same")
	default:
		f.Cause = fmt.Sprintf("node %s has two streams from one address, so its machine may have a clone", node.ID)
		f.withImpact(None).withRemedy("give a clone another node_id, and each node only one entry in controller.clients")
	}
	return f
}

// sharedID is the finding of a node on whose sessions two processes have answered the leader (protocol S7).
func sharedID(node *fsm.Node) *Finding {
	var addresses []string
	for _, session := range node.Sessions {
		if session.Duplicate {
			addresses = append(addresses, session.PeerAddress)
		}
	}
	command, _ := node.CommandSession()
	return aboutNode(slimcppb.Reason_REASON_DUPLICATE_NODE_ID, node, "two processes with one id: %s, from %s", node.ID, strings.Join(addresses, " and ")).
		withDetail("the one from %s gets the commands", command.PeerAddress)
}

// blameDuplicates corrects the findings that advise to wait, if their group or a neighbour has a duplicate.
// That wait may not end.
func (c *checker) blameDuplicates(all Findings) {
	duplicates := map[string]string{} // the node's id, by the groups that it concerns
	for _, f := range all {
		if f.Reason == slimcppb.Reason_REASON_DUPLICATE_NODE_ID && f.Impact == Loss {
			duplicates[f.Groups[0]] = f.Subject.Name
			for neighbour := range c.view.LinkedGroups(f.Groups[0]) {
				duplicates[neighbour] = cmp.Or(duplicates[neighbour], f.Subject.Name)
			}
		}
	}
	for _, f := range all {
		for _, group := range f.Groups {
			if id, ok := duplicates[group]; ok && f.Remedy == "" && strings.HasPrefix(reasons[f.Reason].remedy, "wait") {
				f.withRemedy(stopDuplicate, id)
			}
		}
	}
}

// Duplicates returns the findings about ids that two processes use. It costs a pass over the nodes.
func Duplicates(in Input) Findings { return newChecker(in).duplicates() }

func (c *checker) duplicates() Findings {
	var all Findings
	for node := range c.view.Nodes() {
		all.add(c.duplicate(node))
	}
	return all.Where(func(f *Finding) bool { return f.Impact > None })
}
