package fleetdoc

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/config"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// configKey is a key of the configuration file, with a value or with child keys. A key with neither is omitted.
type configKey struct {
	name     string // as YAML
	value    string // as YAML on one line
	children []configKey
	// isListItem is true for an element of a list. The value of its first child identifies it.
	isListItem bool
	// blockValue is the value as a multi-line YAML block, if it reads better that way.
	blockValue string
	// secret is a group's secret. It is only compared, never written.
	secret *slimcppb.GroupSecret
}

func scalar(name, value string) configKey { return configKey{name: name, value: value} }

func section(name string, below ...configKey) configKey {
	return configKey{name: name, children: slices.DeleteFunc(below, func(k configKey) bool { return k.value == "" && len(k.children) == 0 })}
}

func item(below ...configKey) configKey {
	return configKey{isListItem: true, children: section("", below...).children}
}

// fileSections converts a fleet configuration into the top-level sections of a configuration file.
func fileSections(fleet *slimcppb.FleetConfig) []configKey {
	graces, limits := fleet.GetGraces(), fleet.GetLimits()
	limit := func(name string, n uint32) configKey { return scalar(name, stringIf(n > 0, fmt.Sprint(n))) }
	return section("",
		section("topology", segmentsKey(fleet.GetTopology().GetSegments()), templateKey(fleet.GetTopology().GetSegmentsTemplate()), authKey(fleet)),
		namesKey(fleet.GetNames(), fleet.GetRequiredServices()),
		guardKey(fleet.GetGuard()),
		section("enforce_node_connection", append(connectionKeys(fleet.GetEnforcedConnection()), groupsKey(fleet.GetGroupConnections()))...),
		section("sessions",
			durationKey("failover_grace", graces.GetFailoverMs()), durationKey("departure_grace", graces.GetDepartureMs()),
			durationKey("replica_grace", graces.GetReplicaMs()), durationKey("detached_grace", graces.GetDetachedMs()), holdTimeKey(graces),
			durationKey("node_retention", graces.GetNodeRetentionMs()), durationKey("tombstone_retention", graces.GetTombstoneMs())),
		section("limits",
			limit("groups", limits.GetGroups()), limit("links", limits.GetLinks()),
			limit("sessions_per_group", limits.GetSessionsPerGroup()), limit("sessions_per_node", limits.GetSessionsPerNode()),
			limit("names_per_node", limits.GetNamesPerNode()), limit("names_per_group", limits.GetNamesPerGroup())),
	).children
}

// Keys returns the subset of config.KeyNames that belongs to the fleet configuration.
func Keys() []string {
	limits := []string{"groups", "links", "sessions_per_group", "sessions_per_node", "names_per_node", "names_per_group"}
	return slices.DeleteFunc(config.KeyNames(), func(key string) bool {
		switch section, name, _ := strings.Cut(key, "."); section {
		case "topology", "names", "guard", "enforce_node_connection":
			return false
		case "sessions":
			return name == "shutdown_delay"
		case "limits":
			return !slices.Contains(limits, name)
		}
		return true
	})
}

// holdTimeKey returns the key sessions.hold, the time for which a node may be cut off. It omits the
// default, which the state does not store.
func holdTimeKey(graces *slimcppb.Graces) configKey {
	if graces == nil || graces.HoldMs == nil {
		return scalar("hold", "")
	}
	return durationKey("hold", graces.GetHoldMs())
}

func segmentsKey(segments []*slimcppb.Segment) configKey {
	if len(segments) == 1 && segments[0].GetName() == config.DefaultSegment && len(segments[0].GetLinks()) > 0 {
		return linksKey(segments[0])
	}
	all := configKey{name: "segments"}
	for _, segment := range segments {
		all.children = append(all.children, item(scalar("name", yamlValue(segment.GetName())), linksKey(segment)))
	}
	return all
}

func linksKey(segment *slimcppb.Segment) configKey {
	links := scalar("links", stringIf(len(segment.GetLinks()) == 0, "[]"))
	for _, link := range segment.GetLinks() {
		links.children = append(links.children, item(scalar("group", yamlValue(link.GetGroup())), scalar("neighbors", flowList(link.GetNeighbors()))))
	}
	return links
}

// safeForLiteralBlock matches the texts that a YAML literal block preserves exactly, and that have no
// invisible characters.
var safeForLiteralBlock = regexp.MustCompile(`^[!-~]([ -~]*[!-~])?(\n+[ -~]*[!-~])*\n?$`)

func templateKey(template string) configKey {
	k := scalar("segments-template", stringIf(template != "", yamlValue(template)))
	if safeForLiteralBlock.MatchString(template) {
		body, ended := strings.CutSuffix(escapeReferences(template), "\n")
		k.blockValue = "|" + stringIf(!ended, "-") + "\n" + body
	}
	return k
}

func authKey(fleet *slimcppb.FleetConfig) configKey {
	secrets := configKey{name: "secrets"}
	for _, secret := range fleet.GetSecrets() {
		value := config.Keep
		if secret.GetOld() != nil {
			value = flowList([]string{config.Keep, config.Keep})
		}
		secrets.children = append(secrets.children, configKey{name: quoteIfNeeded(secret.GetGroup()), value: value, secret: secret})
	}
	kind := fleet.GetRegistrationAuth()
	return section("registration_auth", scalar("type", yamlValue(kind)), scalar("socket_path", stringIf(kind == fsm.SPIREAuth, config.Keep)), secrets)
}

// namesKey returns the section of the rules. A required service joins the rule that names it, or follows as a
// rule of its own.
func namesKey(names *slimcppb.NameRules, required []*slimcppb.RequiredService) configKey {
	groups := func(name string, l *slimcppb.GroupList) configKey {
		return scalar(name, stringIf(l != nil, flowList(l.GetGroups())))
	}
	rules := configKey{name: "rules"}
	indexByMatch := map[string]int{}
	for i, rule := range names.GetRules() {
		if rule.GetAnnounce() != nil || rule.GetExport() != nil || rule.GetNearest() { // Any other would become a rule that only counts.
			indexByMatch[rule.GetMatch()] = i
		}
		rules.children = append(rules.children, item(scalar("match", yamlValue(rule.GetMatch())),
			groups("announce", rule.GetAnnounce()), groups("export", rule.GetExport()), scalar("prefer", stringIf(rule.GetNearest(), "nearest"))))
	}
	for _, service := range required {
		minimum := scalar("min_instances", fmt.Sprint(service.GetMinInstances()))
		if at, ok := indexByMatch[service.GetService()]; ok {
			rules.children[at].children = append(rules.children[at].children, minimum)
		} else {
			rules.children = append(rules.children, item(scalar("match", yamlValue(service.GetService())), minimum))
		}
	}
	return section("names", scalar("mode", stringIf(names.GetReport(), "report")), rules)
}

func guardKey(guard *slimcppb.Guard) configKey {
	if guard == nil {
		return section("guard")
	}
	return section("guard", scalar("trusted", flowList(guard.GetTrusted())), scalar("mode", cmp.Or(stringIf(guard.GetReport(), "report"), "enforce")))
}

func groupsKey(all []*slimcppb.GroupConnection) configKey {
	groups := configKey{name: "groups"}
	for _, own := range all {
		groups.children = append(groups.children, section(quoteIfNeeded(own.GetGroup()), connectionKeys(own.GetSettings())...))
	}
	return groups
}

func connectionKeys(c *slimcppb.EnforcedConnection) []configKey {
	if c == nil {
		return nil
	}
	keepalive := scalar("keepalive", stringIf(c.GetNoKeepalive(), "off"))
	if k := c.GetKeepalive(); k != nil && !c.GetNoKeepalive() {
		keepalive = section("keepalive", durationKey("tcp_keepalive", k.GetTcpKeepaliveMs()), durationKey("http2_keepalive", k.GetHttp2KeepaliveMs()),
			durationKey("timeout", k.GetTimeoutMs()), scalar("keep_alive_while_idle", strconv.FormatBool(k.GetKeepAliveWhileIdle())))
	}
	return []configKey{
		scalar("timeout", stringIf(c.TimeoutMs != nil, fmt.Sprint(c.GetTimeoutMs()))),
		scalar("backoff", stringIf(c.BackoffMs != nil, fmt.Sprint(c.GetBackoffMs()))),
		keepalive, scalar("test_dials", stringIf(c.GetNoTestDials(), "false")),
	}
}

func stringIf(condition bool, value string) string {
	if condition {
		return value
	}
	return ""
}

// durationKey returns a key with a duration, in the largest unit that needs no fraction, since the
// file's syntax for durations has no fractions.
func durationKey(name string, ms uint64) configKey {
	for _, unit := range []struct {
		name string
		ms   uint64
	}{{"h", uint64(time.Hour / time.Millisecond)}, {"m", uint64(time.Minute / time.Millisecond)}, {"s", 1000}} {
		if ms%unit.ms == 0 && (ms > 0 || unit.name == "s") {
			return scalar(name, fmt.Sprint(ms/unit.ms)+unit.name)
		}
	}
	return scalar(name, fmt.Sprint(ms)+"ms")
}

func flowList(values []string) string {
	words := make([]string, len(values))
	for i, value := range values {
		words[i] = yamlValue(value)
	}
	return "[" + strings.Join(words, ", ") + "]"
}

// yamlValue formats a string as a YAML value, with "${" escaped. Keys need only quoting, since
// references are replaced only in values.
func yamlValue(value string) string { return quoteIfNeeded(escapeReferences(value)) }

func escapeReferences(value string) string { return strings.ReplaceAll(value, "${", "$${") }

var (
	plainWord = regexp.MustCompile(`^[A-Za-z][\w./-]*$`)
	// reservedWord matches the words that YAML would not read as strings. It includes the booleans of
	// YAML 1.1, which other tools use.
	reservedWord = regexp.MustCompile(`^(?i:true|false|null|yes|no|on|off|y|n)$`)
)

// quoteIfNeeded quotes every string except a plain word. Go's escapes are valid in YAML, and keep
// control characters off the screen and line breaks out of comments.
func quoteIfNeeded(value string) string {
	if plainWord.MatchString(value) && !reservedWord.MatchString(value) {
		return value
	}
	return strconv.Quote(value)
}
