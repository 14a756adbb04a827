package input_test

import (
	"testing"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

func TestAProblemNamesWhatItKnowsOfItsPosition(t *testing.T) {
	for want, problem := range map[string]input.Problem{
		"x.yaml:3: a.b: wrong": {File: "x.yaml", Line: 3, Key: "a.b"},
		"x.yaml:3: wrong":      {File: "x.yaml", Line: 3},
		"x.yaml: a.b: wrong":   {File: "x.yaml", Key: "a.b"},
		"line 3: a.b: wrong":   {Line: 3, Key: "a.b"},
		"a.b: wrong":           {Key: "a.b"},
		"wrong":                {},
	} {
		problem.Text = "wrong"
		if got := problem.Error(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestOnlyTheFirstProblemsAreCollected(t *testing.T) {
	var problems []input.Problem
	report, limit := input.Settings.Collect("x.yaml", &problems), input.Settings.MaxProblems()
	for line := range 2 * limit {
		report(line+1, "a", "wrong")
	}
	if len(problems) != limit || problems[limit-1].Line != limit {
		t.Errorf("%d problems are collected, want the first %d", len(problems), limit)
	}
}
