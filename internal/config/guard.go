package config

import (
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/config/namerules"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Guard configures the guard: the sidecars of trusted groups authorize the messages that all other
// groups send them.
type Guard struct {
	// Trusted lists the groups whose sidecars check messages. It is nil if there is no guard.
	Trusted []string
	// Report is true if the guard only reports what it would reject, and changes no message and no route.
	Report bool
}

// Proto returns the guard in the form of the fleet configuration, or nil if there is no guard.
func (g Guard) Proto() *slimcppb.Guard {
	if g.Trusted == nil {
		return nil
	}
	return &slimcppb.Guard{Trusted: g.Trusted, Report: g.Report}
}

func (g *Guard) keys() table {
	return table{{
		name: "trusted", decode: listOf(&g.Trusted, "a list of groups", anyName),
		byDefault: "none",
		meaning: "the groups whose sidecars [check what all others send them](tenants.md#the-guard). " +
			"They need not exist yet",
	}, {
		name: "mode", decode: choice(&g.Report, map[string]bool{"enforce": false, "report": true}),
		byDefault: "required", meaning: "`report`, which shows what would be refused and changes nothing, or `enforce`",
	}}
}

// decode decodes the guard section. It rejects an empty section, since its keys may have lost their indentation.
func (g *Guard) decode(v value) {
	found := v.decodeStrictMap(g.keys().fields())
	found.require("trusted", "a list of groups, such as [hub-a, hub-b]")
	found.require("mode", "report, enforce")
}

// checkGuard validates the guard against the name rules. It runs after all sections are decoded, since
// the rules may come later in the file.
func (o object) checkGuard(c *Config) {
	rules, _ := namerules.Compile(c.Names.Proto(), checkRuleGroup)
	if key, err := namerules.CheckGuard(&slimcppb.Guard{Trusted: c.Guard.Trusted, Report: c.Guard.Report}, rules, checkRuleGroup); err != nil {
		o.failAt(key, err.Error())
	}
}

// isMeantAsGuard reports whether an unknown key looks like the guard section, misspelled or at the wrong depth.
func isMeantAsGuard(key string, child value) bool {
	if strings.HasPrefix(key, "x-") || child.Node.Anchor != "" || child.Node.Kind != yaml.MappingNode {
		return false
	}
	var hasTrusted, hasMode bool
	for i := 0; i < len(child.Node.Content); i += 2 {
		name := normalizeKey(child.Node.Content[i].Value)
		hasTrusted, hasMode = hasTrusted || name == "trusted", hasMode || name == "mode"
	}
	hasBoth, hasEither := hasTrusted && hasMode, hasTrusted || hasMode
	return hasBoth || hasEither && closestKey(key, fields{"guard": ignore}) != ""
}
