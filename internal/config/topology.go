package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/internal/config/segmenttemplate"
)

// topologyKeys returns the keys of the topology section. As in upstream's files, that section also has
// the registration credentials.
func (c *Config) topologyKeys() table {
	return table{{
		name: "links", decode: optional(defaultSegment(&c.Topology.Segments)),
		byDefault: "none", meaning: "list of `{group, neighbors}`; `\"*\"` is every group; `domain` and `name` mean `group`",
	}, {
		name: "segments", decode: optional(segments(&c.Topology.Segments)),
		byDefault: "none", meaning: "list of `{name, links}`; a `$group` in it makes one segment for each group",
	}, {
		name: "segments-template", decode: segmentsTemplate(&c.Topology.SegmentsTemplate),
		byDefault: "none",
		meaning: "a template of a list of segments, rendered for the present groups: " +
			"[syntax](config.md#a-template-of-segments)",
	}, {
		name: "registration_auth", decode: c.RegistrationAuth.decode, below: c.RegistrationAuth.spireKeys(),
		byDefault: "`{type: none}`",
		meaning: "how nodes prove their group. With `{type: shared_secret, secrets: {GROUP: SECRET}}` " +
			"they do by its secret. A byte order mark and newlines at the end of a secret are ignored, " +
			"and [`keep`](config.md#in-git) stands for the active one. " +
			"`[NEW, OLD]` gives a group [two secrets](sites.md#change-a-secret). " +
			"Or [`{type: spire, socket_path: PATH}`](security.md#spire); " +
			"with `match_node_id: true` the SPIFFE id must end in the id of the node",
	}}
}

func (c *Config) decodeTopology(v value) {
	known := c.topologyKeys().fields()
	if head := v.readObject(); head.has("segments") && len(head.keys["segments"].Node.Content) > 0 {
		known["links"] = func(v value) { v.Warn("ignored, as there are segments beside it") }
	}
	found := v.decodeMap(known)
	if found.has("segments-template") && (found.has("links") || found.has("segments")) {
		found.failAt("segments-template", "'links', 'segments', and 'segments-template' are mutually exclusive in topology config")
	}
	c.Topology.ConfigManaged = len(c.Topology.Segments) > 0 || c.Topology.SegmentsTemplate != ""
}

// defaultSegment decodes topology.links as the only segment. An empty list yields no segment.
func defaultSegment(to *[]Segment) decodeFunc {
	return func(v value) {
		var links []Adjacency
		if adjacencies(&links, false)(v); len(links) > 0 {
			*to = []Segment{{Name: DefaultSegment, Links: links}}
		}
	}
}

// segmentsTemplate decodes the template that generates segments. It parses and type-checks the
// template, but does not render it. So the groups that it names and the YAML that it writes are not
// checked here.
func segmentsTemplate(to *string) decodeFunc {
	return func(v value) {
		text, ok := v.Text()
		if !ok {
			v.Reject("a string, the template of a list of segments", false)
			return
		}
		if _, err := segmenttemplate.Parse(text); err != nil {
			v.Fail(strings.ReplaceAll(err.Error(), "\n", " "))
			return
		}
		if strings.ContainsAny(text, "“”„‘’") {
			v.Warn(`the template has curly quotes, which are read as a part of a name: write " or '`)
		}
		*to = text
	}
}

func segments(to *[]Segment) decodeFunc {
	return func(v value) {
		names := make(map[string]int)
		v.list("a list of segments {name: …, links: …}", func(item value) {
			var s Segment
			found := item.decodeMap(fields{
				"name":  anyName(&s.Name),
				"links": optional(adjacencies(&s.Links, true)),
			})
			found.require("name", "a string")
			found.require("links", acceptedLinks)
			s.Name = normalizePlaceholder(s.Name)
			*to = append(*to, s)
			if !found.has("name") {
				return
			}
			if first, twice := names[s.Name]; twice {
				found.keys["name"].Warn(fmt.Sprintf("the segment on line %d has the same name", first))
			} else {
				names[s.Name] = item.Node.Line
			}
			if isTemplate(s.Links) && !strings.Contains(s.Name, GroupTemplate) {
				found.keys["name"].Warn("a template without " + GroupTemplate + " in its name: the segments of all groups get the same name")
			}
		})
	}
}

const (
	acceptedLinks     = "a list of links {group: …, neighbors: […]}"
	acceptedNeighbors = `a list of groups, or ["*"] for every group`
)

// adjacencies decodes a list of links. inSegment is true for the links of a segment, and false for
// topology.links.
func adjacencies(to *[]Adjacency, inSegment bool) decodeFunc {
	return func(v value) {
		v.list(acceptedLinks, func(item value) {
			var a Adjacency
			group := groupName(&a.Group, inSegment)
			known := fields{"group": group, "domain": group, "name": group, "neighbors": neighbors(&a.Neighbors, inSegment)}
			if head := item.readObject(); head.has("group") || head.has("domain") {
				known["name"] = func(v value) { v.Warn("ignored, as there is a group beside it") }
			}
			found := item.decodeMap(known)
			switch {
			case found.has("group") && found.has("domain"):
				item.Fail("group and domain are the same key: accepted: one of them")
			case !found.has("domain") && !found.has("name"):
				found.require("group", `the name of a group, or "*" for every group`)
			}
			found.require("neighbors", acceptedNeighbors)
			*to = append(*to, a)
		})
	}
}

func neighbors(to *[]string, inSegment bool) decodeFunc {
	return listOf(to, acceptedNeighbors, func(name *string) decodeFunc { return groupName(name, inSegment) })
}

// groupName decodes a group's name in a link. An invalid name is harmless, so as in upstream it does
// not make the file invalid.
func groupName(to *string, inSegment bool) decodeFunc {
	return func(v value) {
		before := len(v.Problems)
		anyName(to)(v)
		name := normalizePlaceholder(*to)
		switch {
		case name == "*" || !validGroup(name):
		case strings.ContainsAny(name, "*?"):
			v.Warn(fmt.Sprintf(`value %s: no pattern, but the name of one group: accepted: "*" alone, or a segments-template`, v.QuotedSource()))
		case strings.Contains(name, ",") || name != strings.Trim(name, " "):
			v.Warn(fmt.Sprintf("value %s: read as one name, with its commas and spaces: write a list of names", v.QuotedSource()))
		}
		switch {
		case len(v.Problems) > before:
		case name != "*" && !validGroup(name):
			v.Warn(fmt.Sprintf("value %s: no group has this name: accepted: %s; or \"*\"", v.QuotedSource(), acceptedGroup))
		case inSegment:
			*to = name
		case strings.Contains(name, GroupTemplate):
			v.Warn(fmt.Sprintf("value %s: a template stands for groups in segments only, here for itself", v.QuotedSource()))
		}
	}
}

// normalizePlaceholder replaces $domain with its older spelling, $group, which the state uses.
func normalizePlaceholder(text string) string {
	return strings.ReplaceAll(text, "$domain", GroupTemplate)
}

func isTemplate(links []Adjacency) bool {
	templated := func(group string) bool { return strings.Contains(group, GroupTemplate) }
	return slices.ContainsFunc(links, func(link Adjacency) bool {
		return templated(link.Group) || slices.ContainsFunc(link.Neighbors, templated)
	})
}
