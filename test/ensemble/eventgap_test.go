package ensemble_test

import "testing"

func TestEveryFormatSaysThatEarlierEventsAreMissing(t *testing.T) {
	e := formSites(t, "")
	e.shows("events --since 1h", "has none from before")
	for _, format := range []string{"json", "yaml", "protojson", "name"} {
		e.shows("events --since 1h -o "+format, "has no events from before")
	}
}
