package login

import (
	"fmt"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
)

// Taken as it is, such a secret would refuse every token without a word of the cause.
func TestKeysInAnUnreadEncodingAreRefused(t *testing.T) {
	wide := []byte(strings.Repeat("s\x00", 40))
	for _, settings := range []config.JWTKey{{Algorithm: "HS256"}, {Algorithm: "ES256"}, {Format: "jwks"}} {
		if _, err := parseKeys(wide, settings); !strings.Contains(fmt.Sprint(err), "save it as UTF-8") {
			t.Errorf("%+v: %v", settings, err)
		}
	}
}
