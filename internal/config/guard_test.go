package config_test

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
)

const ruleForAll = "\nnames: {rules: [{match: $group/*/*, announce: [$group]}]}"

func TestGuardIsRead(t *testing.T) {
	for file, report := range map[string]bool{
		"guard: {trusted: [h, 2021], mode: enforce}" + ruleForAll: false,
		"guard: {trusted: [h, 2021], mode: report}":               true,
	} {
		settings, err := config.Parse("cp.yaml", []byte(file))
		if err != nil {
			t.Fatal(err)
		}
		if got := settings.Guard.Proto(); got.GetReport() != report || strings.Join(got.GetTrusted(), " ") != "h 2021" {
			t.Errorf("%s: %v", file, got)
		}
	}
}

func TestGuardThatWouldNotGuardIsAnError(t *testing.T) {
	const enforce = "{trusted: [h], mode: enforce}"
	for file, want := range map[string]string{
		"guard: {trusted: [h]}":                    "guard.mode: missing",
		"guard: {trusted: [h], mode: }":            "guard.mode",
		"guard: {trusted: [h], mode: enforced}":    "enforce, report",
		"guard: {mode: report}":                    "guard.trusted: missing",
		"guard: {trusted: [], mode: report}":       "name the hubs",
		"guard: {trusted: h, mode: report}":        "a list of groups",
		"guard: {trusted: [hub-*], mode: report}":  "not one group",
		"guard: {trusted: [$group], mode: report}": "not one group",
		"guard: {trusted: [“h”], mode: report}":    "curly quotes",
		"guard: {trustd: [h], mode: report}":       "did you mean trusted?",
		"guard:\ntrusted: [h]\nmode: enforce":      "guard",
		"gurad: " + enforce:                        "write guard, at the top level",
		"Guards: {trusted: [h]}":                   "write guard, at the top level",
		"topology: {guard: " + enforce + "}":       "write guard, at the top level",
		"guard: " + enforce:                        "needs a rule for all names",

		"guard: " + enforce + "\nnames: {rules: [{match: $group/a/*}]}":            "needs a rule for all names",
		"guard: " + enforce + "\nnames: {mode: report, rules: [{match: '*/*/*'}]}": "needs enforced rules",
	} {
		if _, err := config.Parse("cp.yaml", []byte(file)); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "cp.yaml:1") {
			t.Errorf("%s: %v, want %q in line 1", file, err, want)
		}
	}
}

func TestKeyWithDotsIsToldHowToNest(t *testing.T) {
	for text, want := range map[string]string{
		"guard.mode: enforce": `; nest it, as in "guard: {mode: …}"; the guard is off unless that section has mode: enforce`,
		"names.mode: report":  `; nest it, as in "names: {mode: …}"; rules are enforced unless that section has mode: report`,
	} {
		if _, err := config.Parse("fleet.yaml", []byte(text)); err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}
