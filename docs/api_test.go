package docs_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	// These register the services.
	_ "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	_ "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// The API page has a row for each method of each public service, and no other rows.
func TestAPIPageMatchesTheServices(t *testing.T) {
	page, err := os.ReadFile("api.md")
	if err != nil {
		t.Fatal(err)
	}
	sections := map[string]string{}
	for section := range strings.SplitSeq(string(page), "\n## ") {
		title, text, _ := strings.Cut(section, "\n")
		sections[title] = text
	}
	internal, services := regexp.MustCompile(`^grpc/|/(replica|relay)\.proto$`), 0
	for file := range protoregistry.GlobalFiles.RangeFiles {
		if internal.MatchString(file.Path()) {
			continue
		}
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			wantMethods(t, service, sections[string(service.FullName())])
			services++
		}
	}
	if services < 3 {
		t.Errorf("%d services were found", services)
	}
}

func wantMethods(t *testing.T, service protoreflect.ServiceDescriptor, section string) {
	t.Helper()
	stream := map[bool]string{true: "stream "}
	for i := range service.Methods().Len() {
		m := service.Methods().Get(i)
		row := fmt.Sprintf("| `%s` | %s`%s` | %s`%s` |", m.Name(),
			stream[m.IsStreamingClient()], m.Input().Name(), stream[m.IsStreamingServer()], m.Output().Name())
		if !strings.Contains(section, row) {
			t.Errorf("api.md: section %s lacks the row\n%s", service.FullName(), row)
		}
	}
	if rows := strings.Count(section, "\n| `"); rows != service.Methods().Len() {
		t.Errorf("api.md: section %s has %d rows for %d methods", service.FullName(), rows, service.Methods().Len())
	}
}
