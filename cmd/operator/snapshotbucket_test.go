package operator

import (
	"path/filepath"
	"testing"

	"github.com/slim-cp/slim-cp/test/hung"
	"github.com/slim-cp/slim-cp/test/s3stub"
)

func TestTheTimeoutEndsTheWaitForAProfile(t *testing.T) {
	isolate(t)
	storage, profiles := s3stub.New(t), filepath.Join(t.TempDir(), "credentials")
	storage.Start()
	storage.SetEnvironment(t)
	for name, value := range map[string]string{"AWS_SHARED_CREDENTIALS_FILE": profiles, "AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""} {
		t.Setenv(name, value)
	}
	hung.Pipe(t, profiles)
	wantParts(t, runLine(t, "", "snapshot list s3://backups --timeout 50ms", ExitFailed).stderr, "s3://backups", "credentials")
}
