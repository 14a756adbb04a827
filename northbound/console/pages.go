package console

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/text/nearest"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	"github.com/slim-cp/slim-cp/northbound/rows"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// The queries of this file return the header data for the page of one group, node, link or name.

// notFoundError reports an unknown object, and the known name that is most like the requested one.
type notFoundError struct {
	Kind    string `json:"kind"`
	Asked   string `json:"asked"`
	Nearest string `json:"nearest"`
	// LostWith is the node that went down with the last instance of a name. Nearest is then empty.
	LostWith string `json:"lostWith,omitempty"`
}

func (e *notFoundError) Error() string { return fmt.Sprintf("%s %s not found", e.Kind, e.Asked) }

func notFound(kind, asked string, known iter.Seq[string]) error {
	return &notFoundError{Kind: kind, Asked: asked, Nearest: nearest.Match(asked, known)}
}

// checkGroupsExist returns a notFoundError for a group that has no node and no secret, and that the topology
// does not link.
func checkGroupsExist(view *diagnosedView, names ...string) error {
	for _, name := range names {
		if _, ok := view.Group(name); (!ok || name == "") && view.groupRows()[name] == nil {
			return notFound("group", name, slices.Values(slices.Sorted(maps.Keys(view.groupRows()))))
		}
	}
	return nil
}

func (api *API) groupPage(_ context.Context, arguments url.Values) (any, error) {
	view, name := api.latestView(), arguments.Get("group")
	if err := checkGroupsExist(view, name); err != nil {
		return nil, err
	}
	group := view.groupRows()[name]
	return row{
		"state": group.GetState(), "mark": view.groupMark(name), "health": view.groupHealth(name),
		"nodes": group.GetNodeCount(), "connected": group.GetConnectedNodes(),
		"links": group.GetWantedLinks(), "applied": group.GetAppliedLinks(), "names": nameCountByGroup(view.View)[name],
	}, nil
}

func (api *API) nodePage(ctx context.Context, arguments url.Values) (any, error) {
	view, id := api.store.View(), arguments.Get("node")
	if _, ok := view.Node(id); !ok && (id == "" || view.Lockouts(view.Clock()).Of(id, "") == nil) {
		return nil, notFound("node", id, nearest.Names(view.Nodes(), func(node *fsm.Node) string { return node.ID }))
	}
	info, err := api.fleet.GetNode(ctx, &slimcppb.GetNodeRequest{NodeId: id})
	if err != nil {
		return nil, err
	}
	// Names, events and most links are left out: the page's tables query them separately.
	info.Names, info.Events = nil, nil
	info.Links = slices.DeleteFunc(info.Links, func(link *slimcppb.NodeLink) bool { return link.GetStays() == "" })
	page, err := withMentions(view, info, append(causesAndRemedies(info.GetFindings()), info.GetDrain().GetWaitsFor()))
	page["sidecar"] = diagnose.SidecarVersion(info.GetHeld(), info.GetSidecar())
	if node, ok := view.Node(id); ok {
		page["mark"] = diagnose.CutOffMark(node)
	}
	return page, err
}

func (api *API) linkPage(_ context.Context, arguments url.Values) (any, error) {
	view, a, b := api.latestView(), arguments.Get("a"), arguments.Get("b")
	if err := checkGroupsExist(view, a, b); err != nil {
		return nil, err
	}
	link, ok := view.LinkBetween(a, b)
	if !ok {
		return row{"state": rows.PairState(view.View, a, b)}, nil
	}
	return row{
		"state": link.Status.String(), "id": link.ID, "source": link.SourceNode, "dest": link.DestNode,
		"endpoint": link.Endpoint, "tls": link.TLSRequired, "changed": timeText(link.UpdatedAt), "traffic": view.trafficBetween(a, b),
	}, nil
}

// servicePage returns the header data of a service's page. The URL argument "name" is the service or
// one of its instances.
func (api *API) servicePage(_ context.Context, arguments url.Values) (any, error) {
	view, asked := api.store.View(), arguments.Get("name")
	for record := range view.Names() {
		if strings.HasPrefix(asked, record.Name.C0) && (asked == fsm.ServiceOf(record.Name) || asked == record.Name.String()) {
			return describeService(view, record.Name), nil
		}
	}
	service := asked
	if parts := strings.Split(asked, "/"); len(parts) == 4 {
		service = strings.Join(parts[:3], "/")
	}
	for node := range view.Nodes() {
		if slices.Contains(node.AllLostServices(time.Now()), service) && !diagnose.IsOnlyCutOff(node) {
			return nil, &notFoundError{Kind: "name", Asked: asked, LostWith: node.ID}
		}
	}
	return nil, &notFoundError{Kind: "name", Asked: asked, Nearest: nearest.Match(service,
		nearest.Names(view.Names(), func(record *fsm.NameRecord) string { return fsm.ServiceOf(record.Name) }))}
}

func describeService(view *fsm.View, name fsm.Name) row {
	instances, announcements, refused, groups := 0, 0, 0, map[string]bool{}
	for record := range view.Instances(name) {
		instances++
		for _, announcer := range record.Announcers {
			announcements++
			if _, ok := view.RefusalOf(record.Name, announcer); ok {
				refused++
			} else if announcer.Group != "" {
				groups[announcer.Group] = true
			}
		}
	}
	page := row{
		"name": fsm.ServiceOf(name), "instances": instances, "announcements": announcements, "refused": refused,
		"groups": groupListOf(slices.SortedFunc(maps.Keys(groups), naturalCompare)),
	}
	if least, ok := minInstancesByService(view)[fsm.ServiceOf(name)]; ok {
		page["minInstances"] = least
	}
	if rule, ok := view.RuleOf(name); ok {
		page["rule"] = row{
			"match": rule.Match, "enforced": rule.Enforced, "nearest": rule.Nearest,
			"announce": groupListOf(rule.Announce), "export": groupListOf(rule.Export),
		}
	}
	return page
}
