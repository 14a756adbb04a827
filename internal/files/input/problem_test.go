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
