package northbound

import "testing"

func TestLogLevelsAreChecked(t *testing.T) {
	for level, accepted := range map[string]bool{"trace": true, "error": true, "off": false, "loud": false} {
		if _, err := parseLevel(level); (err == nil) != accepted {
			t.Errorf("%s: %v", level, err)
		}
	}
}
