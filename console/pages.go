package console

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/diagnose"
	"github.com/slim-cp/slim-cp/internal/nearest"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// The queries of this file make the head of the page of one group, node, link or name.

// notFoundError says that something is not known, and what may have been meant.
type notFoundError struct {
	Kind    string `json:"kind"`
	Asked   string `json:"asked"`
	Nearest string `json:"nearest"`
}

func (e *notFoundError) Error() string { return fmt.Sprintf("%s %s not found", e.Kind, e.Asked) }

func notFound(kind, asked string, known iter.Seq[string]) error {
	return &notFoundError{Kind: kind, Asked: asked, Nearest: nearest.Match(asked, known)}
}

// checkGroups refuses a group that has no node, and that the topology does not link.
func checkGroups(view *fsm.View, names ...string) error {
	for _, name := range names {
		if _, ok := view.Group(name); ok && name != "" {
			continue
		}
		if all := tallies(view); all[name] == nil {
			return notFound("group", name, slices.Values(slices.Sorted(maps.Keys(all))))
		}
	}
	return nil
}

func (api *API) group(_ context.Context, arguments url.Values) (any, error) {
	view, name := api.store.View(), arguments.Get("group")
	if err := checkGroups(view, name); err != nil {
		return nil, err
	}
	g, count := newGroup(api.latest(), name), tallies(view)[name]
	return row{
		"state": g.state(), "nodes": g.Nodes, "connected": g.Connected,
		"links": count.links, "applied": count.applied, "names": count.names,
	}, nil
}

func (api *API) node(ctx context.Context, arguments url.Values) (any, error) {
	view, id := api.store.View(), arguments.Get("node")
	if _, ok := view.Node(id); !ok && (id == "" || view.Lockouts(view.Clock()).Of(id, "") == nil) {
		return nil, notFound("node", id, nearest.Names(view.Nodes(), func(node *fsm.Node) string { return node.ID }))
	}
	info, err := api.fleet.GetNode(ctx, &slimcppb.GetNodeRequest{NodeId: id})
	if err != nil {
		return nil, err
	}
	// The tables of the page have the rest.
	info.Names, info.Events = nil, nil
	info.Links = slices.DeleteFunc(info.Links, func(link *slimcppb.NodeLink) bool { return link.GetStays() == "" })
	page, err := withMentions(view, info, append(textsOf(info.GetFindings()), info.GetDrain().GetWaitsFor()))
	page["sidecar"] = diagnose.SidecarVersion(info.GetHeld(), info.GetSidecar())
	return page, err
}

func (api *API) link(_ context.Context, arguments url.Values) (any, error) {
	view, a, b := api.latest(), arguments.Get("a"), arguments.Get("b")
	if err := checkGroups(view.View, a, b); err != nil {
		return nil, err
	}
	link, ok := view.LinkBetween(a, b)
	if !ok {
		return row{"state": "PENDING"}, nil
	}
	return row{
		"state": link.Status.String(), "id": link.ID, "source": link.SourceNode, "dest": link.DestNode,
		"endpoint": link.Endpoint, "tls": link.TLSRequired, "changed": timeText(link.UpdatedAt), "traffic": view.trafficBetween(a, b),
	}, nil
}

// name describes a service. It takes the name of one of its instances, too.
func (api *API) name(_ context.Context, arguments url.Values) (any, error) {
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
		"groups": groupListOf(slices.SortedFunc(maps.Keys(groups), natural)),
	}
	if rule, ok := view.RuleOf(name); ok {
		page["rule"] = row{
			"match": rule.Match, "enforced": rule.Enforced, "nearest": rule.Nearest,
			"announce": groupListOf(rule.Announce), "export": groupListOf(rule.Export),
		}
	}
	return page
}
