package diagnose

import (
	"cmp"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// duplicateRemedy is the remedy for findings that a duplicate node id may have caused.
const duplicateRemedy = "first stop one of the two processes with the id %s"

// checkDuplicateID finds a node whose id seems to be used by two processes (protocol S4, S7). Only one
// process gets the commands, so the applications of the other get no routes.
func (c *checker) checkDuplicateID(node *fsm.Node) *Finding {
	if node.SharesID() {
		return sharedIDFinding(node)
	}
	older, newer, overlap := node.Overlap(c.view.Clock())
	if !overlap {
		return nil
	}
	f := nodeFinding(slimcppb.Reason_REASON_DUPLICATE_NODE_ID, node, "node %s has two streams from one address", node.ID).
		withDetail("it has been connected from %s since %s and from %s since %s; the later one gets the commands",
			older.PeerAddress, c.formatTime(older.RegisteredAt), newer.PeerAddress, c.formatTime(newer.RegisteredAt))
	if older.HasSidecar || newer.HasSidecar {
		f.Cause += ", and only one is its sidecar's, so probably two processes have its id"
		return f.withImpact(Unknown).withDetail("a proxy that keeps a dead stream open looks the same")
	}
	f.Cause += ", so its machine may have a clone"
	return f.withImpact(None).withRemedy("give a clone another node_id, and each node only one entry in controller.clients")
}

// sharedIDFinding returns the finding for a node id that two processes are known to use: the leader has
// got answers on two streams with that id (protocol S7).
func sharedIDFinding(node *fsm.Node) *Finding {
	var addresses []string
	for _, session := range node.Sessions {
		if session.Duplicate {
			addresses = append(addresses, session.PeerAddress)
		}
	}
	command, _ := node.CommandSession()
	return nodeFinding(slimcppb.Reason_REASON_DUPLICATE_NODE_ID, node, "two processes with one id: %s, from %s", node.ID, strings.Join(addresses, " and ")).
		withDetail("the one from %s gets the commands", command.PeerAddress)
}

// adviseOnDuplicateIDs changes the findings whose remedy is to wait, if two processes share a node id
// in their group or a neighbour. That wait may never end, so the new remedy is to stop one of the
// processes.
func (c *checker) adviseOnDuplicateIDs(all Findings) {
	duplicates := map[string]string{} // maps each affected group to the duplicated node id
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
			if id, ok := duplicates[group]; ok && f.Remedy == "" && reasons[f.Reason].passes {
				f.withRemedy(duplicateRemedy, id)
			}
		}
	}
}

// DuplicateIDFindings returns the findings about ids that two processes use. It costs a pass over the nodes.
func DuplicateIDFindings(in Input) Findings { return newChecker(in).duplicateIDFindings() }

func (c *checker) duplicateIDFindings() Findings {
	var all Findings
	for node := range c.view.Nodes() {
		all.add(c.checkDuplicateID(node))
	}
	return all.Where(func(f *Finding) bool { return f.Impact > None })
}
