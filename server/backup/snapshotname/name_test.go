package snapshotname

import (
	"testing"
	"time"
)

func TestANameHasItsTimeInUTCAndMatchesOnlyItsOwnPrefix(t *testing.T) {
	savedAt := time.Date(2026, 1, 1, 13, 0, 0, 0, time.FixedZone("CET", 3600))
	for want, prefixes := range map[string][2]Prefix{
		"slim-cp-20260101T120000Z-000001-000000000040.snapshot":        {Scheduled, Replaced},
		"before-restore-20260101T120000Z-000001-000000000040.snapshot": {Replaced, Scheduled},
	} {
		own, other := prefixes[0], prefixes[1]
		if got := own.Format(savedAt, 1, 40); got != want || !own.Matches(got) || !own.Time(got).Equal(savedAt) {
			t.Errorf("%s has the time %v, want %s", got, own.Time(got), want)
		}
		if other.Matches(want) || !other.Time(want).IsZero() {
			t.Errorf("%s matches the prefix %s", want, other)
		}
	}
}

func TestAnOperatorsFileDoesNotMatch(t *testing.T) {
	for _, name := range []string{
		"",
		"slim-cp-mine.snapshot",
		"20260101T120000Z-000001-000000000040.snapshot",
		"slim-cp-copy-20260101T120000Z-000001-000000000040.snapshot",
		"slim-cp-20260101T120000Z-000001-000000000040.snapshot.bak",
	} {
		if Scheduled.Matches(name) || !Scheduled.Time(name).IsZero() {
			t.Errorf("%q matches", name)
		}
	}
}

func TestALaterGenerationIsNewerWhateverItsIndexAndTime(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	oldestFirst := []string{
		Scheduled.Format(now.Add(time.Hour), 1, 9),
		Scheduled.Format(now, 1, 10),
		Scheduled.Format(now.Add(-time.Hour), 2, 1),
		Scheduled.Format(now, 2, 1),
		Scheduled.Format(now, 2, 999_999_999_999),
		Scheduled.Format(now, 2, 1_000_000_000_000), // longer than the padding
	}
	for i, newer := range oldestFirst[1:] {
		if older := oldestFirst[i]; Scheduled.Compare(older, newer) >= 0 {
			t.Errorf("%s is not before %s", older, newer)
		}
	}
}
