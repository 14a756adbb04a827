package operator

import (
	"context"
	"strings"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// currentStub is a stub that has the services of 0.3.0.
type currentStub struct {
	stub
	slimcppb.UnimplementedAccessServiceServer
}

func (*currentStub) WhoAmI(context.Context, *slimcppb.WhoAmIRequest) (*slimcppb.WhoAmIResponse, error) {
	return &slimcppb.WhoAmIResponse{}, nil
}

// An older replica would give the plain answer, which a pager takes for "nothing is at risk".
func TestAnOlderReplicaDoesNotAnswerForWhatItIgnores(t *testing.T) {
	isolate(t)
	older, current := serve(t, &stub{}), serve(t, &currentStub{})
	for flag, line := range map[string]string{"--strict": "status --strict", "--caller": "explain route a/b/c alpha --caller a/b/d"} {
		got := run(t, Options{}, strings.Fields(line+" --server "+older)...)
		if got.code != ExitFailed || got.stdout != "" {
			t.Errorf("%s: exit code %d, stdout\n%s", line, got.code, got.stdout)
		}
		checkErrorLine(t, got.stderr, "cannot answer "+flag)

		want := run(t, Options{}, strings.Fields(line+" --server "+current)...)
		got = run(t, Options{}, strings.Fields(line+" --server "+older+","+current)...)
		if got.stdout == "" || got != want {
			t.Errorf("%s beside a current replica gives %+v, want %+v", line, got, want)
		}
	}
}
