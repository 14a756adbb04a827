package peer

import (
	"strings"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestAWrongPortIsDescribedWithoutRawBytes(t *testing.T) {
	for greeting, want := range map[string]string{
		"\x00\x00\x18\x04\x00\x00\x00\x00\x00": "the ports for operators and nodes",
		"\x4a\x00\x00\x00\x0a8.0.36":           "another protocol",
		"HTTP/1.1 400 Bad Request":             `it says "HTTP/1.1"`,
	} {
		err := readFrame(strings.NewReader(greeting), &slimcppb.HelloAnswer{})
		if got := explainHelloError("cp-1:1", false, err).Error(); !strings.Contains(got, want) || strings.Contains(got, `\`) {
			t.Errorf("%q is described as: %s", greeting, got)
		}
	}
}
