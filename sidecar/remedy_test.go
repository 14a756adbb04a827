package sidecar

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestSettingsThatHaveWorkedAreNotBlamed(t *testing.T) {
	err := status.Error(codes.Unavailable, `connection error: desc = "transport: authentication handshake failed: EOF"`)
	for hasWorked, want := range map[bool]string{false: "needs http://", true: "do not restart"} {
		if remedy := attachFailureFinding(err, hasWorked).GetRemedy(); !strings.Contains(remedy, want) {
			t.Errorf("the remedy is %q, want %q", remedy, want)
		}
	}
}
