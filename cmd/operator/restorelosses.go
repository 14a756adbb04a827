package operator

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/fsm"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxNamedGroups bounds the groups that one warning names.
const maxNamedGroups = 50

// restoreLosses are the groups that a restore would cut off. The lists are sorted.
type restoreLosses struct {
	secret []string // have a secret, and the snapshot has none for them
	links  []string // have a link, and the snapshot's topology gives them none
	// connected are those of both lists that have a connected node.
	connected []string
}

// runningGroups is what the running cluster has for its groups.
type runningGroups struct {
	statuses           map[string]groupStatus // of each group with a node
	hasSecret, hasLink map[string]bool
}

func (t *commandTree) fetchRunningGroups(command *cobra.Command, fleet *slimcppb.GetFleetConfigResponse) (runningGroups, error) {
	statuses, err := t.fetchGroupStatuses(command)
	if err != nil {
		return runningGroups{}, err
	}
	fetched, err := t.fetchLinkList(command, &controlplanepb.LinkListRequest{})
	running := runningGroups{statuses: statuses, hasSecret: groupsWithSecret(fleet), hasLink: map[string]bool{}}
	for _, link := range fetched.links {
		for _, nodeID := range []string{link.GetSourceNodeId(), link.GetDestNodeId()} {
			if group, _, isNode := strings.Cut(nodeID, "/"); isNode && !link.GetDeleted() {
				running.hasLink[group] = true
			}
		}
	}
	return running, err
}

// lossesOfRestore compares the running groups with a snapshot's state. A link that the snapshot merely
// lacks is no loss, since its topology has it dialled again.
func lossesOfRestore(running runningGroups, saved *fsm.View) (losses restoreLosses) {
	for _, group := range slices.Sorted(maps.Keys(running.hasSecret)) {
		if _, stays := saved.Secret(group); !stays {
			losses.secret = append(losses.secret, group)
		}
	}
	graph := saved.GraphOver(slices.Sorted(maps.Keys(running.statuses)))
	for _, group := range slices.Sorted(maps.Keys(running.hasLink)) {
		if len(graph.Neighbors(group)) == 0 {
			losses.links = append(losses.links, group)
		}
	}
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(losses.secret, losses.links))))
	losses.connected = filterSlice(all, func(group string) bool { return running.statuses[group].connected > 0 })
	return losses
}

func (l restoreLosses) warnings() (warnings []string) {
	if len(l.secret) > 0 {
		warnings = append(warnings, "the restore takes the secrets from these groups: "+groupsText(l.secret))
	}
	if len(l.links) > 0 {
		warnings = append(warnings, "the restore takes all links from these groups: "+groupsText(l.links))
	}
	return warnings
}

func groupsText(groups []string) string {
	if more := len(groups) - maxNamedGroups; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(groups[:maxNamedGroups], ", "), more)
	}
	return strings.Join(groups, ", ")
}
