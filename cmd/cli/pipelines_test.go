package cli

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

func TestApplyRefusesWhatIsNoFleetConfiguration(t *testing.T) {
	isolate(t)
	s := &stub{}
	address := serve(t, s)
	for _, text := range []string{
		"", "# nothing\n", "---\n", "null", "config: {topology: {}}\nindex: 7\n", "apiVersion: v1\nkind: ConfigMap\n",
		`{"topology": null, "limits": null}`,                   // jq writes this for fields that its input lacks.
		"tracing: {log_level: info}\nservices: {slim/0: {}}\n", // This is a node's file.
	} {
		if got := runWith(t, text, Options{Dialect: SlimCP}, "topology", "apply", "-", "--force", "--server", address); got.Code == exit.Done || s.calls() > 0 {
			t.Errorf("%q: exit code %d after %d calls: %s", text, got.Code, s.calls(), got.Stderr)
		}
	}
	if got := runWith(t, "topology: {}", Options{Dialect: SlimCP}, "topology", "apply", "-", "--server", address); got.Code != exit.Done {
		t.Error(got.Stderr)
	}
}

// atIndex is a control plane whose fleet configuration is of index 7.
type atIndex struct{ *stub }

func (atIndex) GetFleetConfig(context.Context, *slimcppb.GetFleetConfigRequest) (*slimcppb.GetFleetConfigResponse, error) {
	return &slimcppb.GetFleetConfigResponse{Index: 7}, nil
}

func TestApplyDependsOnTheIndexThatWasRead(t *testing.T) {
	isolate(t)
	s := &stub{preview: &slimcppb.PreviewFleetConfigResponse{Changed: true}}
	address := serve(t, atIndex{s})
	apply := func(flags string) clitest.Outcome {
		return runWith(t, "topology: {}", Options{Dialect: SlimCP}, strings.Fields("topology apply - --server "+address+" "+flags)...)
	}
	for _, flags := range []string{"--if-index 6", "--if-index 6 --dry-run", "--if-index 0"} {
		clitest.WantOutcome(t, apply(flags), exit.Failed, "is of index 7")
	}
	clitest.WantOutcome(t, apply("--if-index 7"), exit.Done)
	// Another change may come between the reading and this one, so the cluster must check it too.
	if request, _ := s.lastRequest().(*slimcppb.ApplyFleetConfigRequest); request.GetIfIndex() != 7 || s.calls() != 1 {
		t.Errorf("%d calls, and the last has %v", s.calls(), request)
	}
}

func TestContextsThatAreAddedAtOnceAllStay(t *testing.T) {
	isolate(t)
	var adding sync.WaitGroup
	for i := range 12 {
		adding.Go(func() {
			if _, err := client.ChangeContexts(t.Context(), func(file *client.ContextsFile) error {
				file.Contexts[fmt.Sprint("c", i)] = client.SavedContext{Server: "127.0.0.1:1"}
				return nil
			}); err != nil {
				t.Error(err)
			}
		})
	}
	adding.Wait()
	if got := run(t, Options{Dialect: SlimCP}, "context", "list", "-o", "name"); strings.Count(got.Stdout, "\n") != 12 {
		t.Error(got.Stdout)
	}
}
