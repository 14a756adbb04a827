package fsm

import (
	"fmt"
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file says what a change would do, and which of that its author must force (protocol T5).

// Source is the way in which a change is asked for.
type Source uint8

// The sources of a change. The zero Source needs force for nothing: it is that of an eviction, which is
// urgent and can be undone.
const (
	// ByCommand is a command that changes one thing, such as a link.
	ByCommand Source = 1 << iota
	// ByFile is a fleet configuration that an operator applies. What it says in so many words is no accident.
	ByFile
	// ByRestore is a snapshot, which the operator has not read.
	ByRestore
	// ByOwnFile is the fleet configuration in a replica's own file. As with upstream, it may part groups and
	// replace secrets. It stays pending if it looks incomplete, since it may still be being written.
	ByOwnFile

	byOperator = ByCommand | ByFile | ByRestore
	byAnybody  = byOperator | ByOwnFile
)

// EffectKind is a kind of harm, by its name in the API.
type EffectKind string

// The kinds of effects. effectRules has their meanings.
const (
	PathLost            EffectKind = "PATH_LOST"
	PathTooLong         EffectKind = "PATH_TOO_LONG"
	MostLinksRemoved    EffectKind = "MOST_LINKS_REMOVED"
	TopologyRemoved     EffectKind = "TOPOLOGY_REMOVED"
	AnnouncementLost    EffectKind = "ANNOUNCEMENT_LOST"
	AnnouncementRefused EffectKind = "ANNOUNCEMENT_REFUSED"
	CallersLost         EffectKind = "CALLERS_LOST"
	SessionEnded        EffectKind = "SESSION_ENDED"
	SecretEnded         EffectKind = "SECRET_ENDED"
	GroupLockedOut      EffectKind = "GROUP_LOCKED_OUT"
	AuthRemoved         EffectKind = "AUTHENTICATION_REMOVED"
	AuthChanged         EffectKind = "AUTHENTICATION_CHANGED"
	GuardRemoved        EffectKind = "GUARD_REMOVED"
	GuardsNothing       EffectKind = "GUARDS_NOTHING"
	HubUnguarded        EffectKind = "HUB_UNGUARDED"
	GuardWeakened       EffectKind = "GUARD_WEAKENED"
	RulesRemoved        EffectKind = "RULES_REMOVED"
	RuleWeakened        EffectKind = "RULE_WEAKENED"
	RuleMatchesNothing  EffectKind = "RULE_MATCHES_NOTHING"
)

// effectRule says how an effect is described, and who must force it.
type effectRule struct {
	// sentence has a %s for the effect's subjects.
	sentence string
	// mustForce are the sources that need force for the effect.
	mustForce Source
	// advice is the way to the same end without the harm, if there is one.
	advice string
}

const (
	otherPathAdvice  = "check the groups' names, or link them another way first"
	addSectionAdvice = `if the file lacks that section by mistake, copy it from "slim-cp topology show"`
)

var effectRules = map[EffectKind]effectRule{
	PathLost:            {"it parts groups that have a path to each other: %s", byOperator, otherPathAdvice},
	PathTooLong:         {"it makes paths longer than a message can travel: %s", byOperator, "link those groups more directly first"},
	MostLinksRemoved:    {"it removes %s", ByOwnFile, ""},
	TopologyRemoved:     {"it removes %s", ByFile | ByOwnFile, ""},
	AnnouncementLost:    {"it ends the last announcement of %s", byOperator, ""},
	AnnouncementRefused: {"it refuses running names: %s", byAnybody, "correct the rule's announce, or stop those applications first"},
	CallersLost:         {"it takes callers from running names: %s", ByRestore, ""},
	SessionEnded:        {"it ends the sessions and links of nodes: %s", byAnybody, ""},
	SecretEnded:         {"it ends the secret, and so the sessions and links, of nodes: %s", byOperator, ""},
	GroupLockedOut:      {"it leaves groups that have nodes without a secret: %s", byAnybody, "give them one, or remove them first"},
	AuthRemoved:         {"it changes registration_auth from %s, which admits every node", byAnybody, addSectionAdvice},
	AuthChanged:         {"it changes registration_auth from %s", ByRestore, ""},
	GuardRemoved:        {"it removes %s", byAnybody, addSectionAdvice},
	GuardsNothing:       {"no group in guard.trusted (%s) has a node, so nothing would be guarded", byAnybody, "check their spelling"},
	HubUnguarded:        {"it leaves hubs in use without the guard: %s", byOperator, "check the spelling of guard.trusted"},
	GuardWeakened:       {"it %s", ByRestore, ""},
	RulesRemoved:        {"it removes %s", byAnybody, addSectionAdvice},
	RuleWeakened:        {"it allows what the rule for %s forbids", ByRestore, ""},
	RuleMatchesNothing:  {"it adds rules that match no name, and so protect nothing: %s", byAnybody, ""},
}

// Effect is one kind of harm that a change would do, with all that it would hit.
type Effect struct {
	Kind EffectKind
	// Subjects are the pairs of groups, nodes, names, groups or settings that the effect hits.
	Subjects []string
	// NeedsForce is true if the change is refused for this effect, unless it is forced.
	NeedsForce bool
}

// String describes the effect. It names only the first subjects.
func (e Effect) String() string {
	return fmt.Sprintf(effectRules[e.Kind].sentence, joinTruncated(e.Subjects, len(e.Subjects)))
}

// Advice says how to reach the same end without the effect. It is empty if only force does.
func (e Effect) Advice() string { return effectRules[e.Kind].advice }

// maxSubjects bounds the subjects of an effect in a message of the API.
const maxSubjects = 100

// Proto returns the effect as the API has it.
func (e Effect) Proto() *slimcppb.Effect {
	return &slimcppb.Effect{
		Kind: string(e.Kind), Text: e.String(), NeedsForce: e.NeedsForce,
		Subjects: e.Subjects[:min(len(e.Subjects), maxSubjects)], SubjectCount: uint32(len(e.Subjects)),
	}
}

// Effects is all that a change would do.
type Effects []Effect

// NeedingForce returns the effects for which a change is refused, unless it is forced.
func (e Effects) NeedingForce() Effects {
	return slices.DeleteFunc(slices.Clone(e), func(effect Effect) bool { return !effect.NeedsForce })
}

// Has reports whether one of the effects is of a kind.
func (e Effects) Has(kind EffectKind) bool {
	return slices.ContainsFunc(e, func(effect Effect) bool { return effect.Kind == kind })
}

// Lines describes each effect.
func (e Effects) Lines() (lines []string) {
	for _, effect := range e {
		lines = append(lines, effect.String())
	}
	return lines
}

// Change says how a change is asked for, and what the two states alone do not show.
type Change struct {
	Source Source
	// CutsOff are the groups that a command names as those to be cut off.
	CutsOff []string
	// Revoked are the nodes whose secret the change ends. Only a holder of the encryption keys can tell.
	Revoked []*Node
}

// EffectsOf returns what a change from one state to another would do. Its cost grows with the fleet, so
// Apply must not call it.
func EffectsOf(before, after *View, change Change) Effects {
	c := &comparison{before: before, after: after.withoutNodes(change.Revoked), change: change}
	c.compareSessions()
	c.comparePaths()
	c.compareNames()
	c.compareProtection()
	return c.effects
}

// comparison collects the effects of one change.
type comparison struct {
	before, after *View
	change        Change
	effects       Effects
}

// add records that an effect of a kind hits a subject. The harm is wanted if the change names one of the groups in cutOff.
func (c *comparison) add(kind EffectKind, text string, cutOff ...string) {
	isWanted := slices.ContainsFunc(cutOff, func(group string) bool { return slices.Contains(c.change.CutsOff, group) })
	needsForce := effectRules[kind].mustForce&c.change.Source != 0 && !isWanted
	at := slices.IndexFunc(c.effects, func(e Effect) bool { return e.Kind == kind && e.NeedsForce == needsForce })
	if at < 0 {
		at, c.effects = len(c.effects), append(c.effects, Effect{Kind: kind, NeedsForce: needsForce})
	}
	c.effects[at].Subjects = append(c.effects[at].Subjects, text)
}

// compareSessions finds the nodes that the change takes out, and the services that go with them.
func (c *comparison) compareSessions() {
	revoked, reported := map[string]bool{}, map[string]bool{}
	for _, node := range c.change.Revoked {
		revoked[node.ID] = true
	}
	for node := range c.before.Nodes() {
		if left, ok := c.after.Node(node.ID); node.State != NodePresent || ok && left.State == NodePresent {
			continue
		}
		if revoked[node.ID] {
			c.add(SecretEnded, node.ID)
		} else {
			c.add(SessionEnded, node.ID, node.Group)
		}
		for name := range c.before.NamesOf(node.ID) {
			if service := ServiceOf(name); !reported[service] && !c.after.hasInstance(name) {
				reported[service] = true
				c.add(AnnouncementLost, service, node.Group)
			}
		}
	}
}

func (t *tables) hasInstance(name Name) bool {
	for range t.Instances(name) {
		return true
	}
	return false
}
