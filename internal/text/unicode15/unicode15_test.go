package unicode15_test

import (
	"strconv"
	"strings"
	"testing"
	"unicode"

	"github.com/slim-cp/slim-cp/internal/text/unicode15"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

func TestAnswersAreThoseOfGoWithTheSameTables(t *testing.T) {
	suite.Long(t)
	if unicode.Version != "15.0.0" {
		t.Skipf("this Go has Unicode %s", unicode.Version)
	}
	for r := rune(0); r <= unicode.MaxRune; r++ {
		if unicode15.IsPrint(r) != unicode.IsPrint(r) || unicode15.IsSpace(r) != unicode.IsSpace(r) || unicode15.IsControl(r) != unicode.IsControl(r) {
			t.Fatalf("%U is of another class", r)
		}
		if text := "\xff" + string(r) + "\xc3"; unicode15.Quote(text) != strconv.Quote(text) {
			t.Fatalf("%+q is quoted as %s", text, unicode15.Quote(text))
		}
		for _, other := range []rune{unicode.SimpleFold(r), unicode.SimpleFold(unicode.SimpleFold(r)), r & unicode.MaxASCII} {
			if a, b := string(r), string(other); other <= unicode.MaxASCII && unicode15.EqualFold(a, b) != strings.EqualFold(a, b) {
				t.Fatalf("%U and %U are compared otherwise", r, other)
			}
		}
	}
}

func TestCharactersWithoutAShapeAreNotVisible(t *testing.T) {
	for r := rune(0); r <= unicode.MaxRune; r++ {
		want := unicode15.IsPrint(r) && !unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)
		if unicode15.IsVisible(r) != want {
			t.Fatalf("%U is visible: %v", r, !want)
		}
	}
}

// U+1FAE8 came with Unicode 15.0, and U+1FAE9 with 16.0.
func TestLaterCharactersStayUnknown(t *testing.T) {
	if got, want := unicode15.Quote("\U0001fae8\U0001fae9"), "\"\U0001fae8"+`\U0001fae9"`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
