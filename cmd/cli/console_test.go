package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

func TestAdminListenersOfTheConsole(t *testing.T) {
	isolate(t)
	for _, c := range []struct{ servers, admin, want string }{
		{"https://cp-1:50051,https://[::1]:443", defaultAdmin, "cp-1:50054 TLS, [::1]:50054 TLS"},
		{"127.0.0.1:11051,127.0.0.1:12051", defaultAdmin, "127.0.0.1:50054"},
		{"cp-1:50051,cp-2:50051", ":8054", "cp-1:8054, cp-2:8054"},
		{"https://127.0.0.1:11051,https://127.0.0.1:12051", ":11054, :12054", "127.0.0.1:11054 TLS, 127.0.0.1:12054 TLS"},
		{"https://cp-1:50051,https://cp-2:50051", "localhost:8054", "localhost:8054 TLS"},
		{"https://cp-1:50051", "http://localhost:8054", "localhost:8054"},
		{"cp-1:50051", "https://console.example", "console.example:443 TLS"},
		{"unix:///run/north.sock", "unix:///run/admin.sock", "unix:///run/admin.sock"},
		{"unix:///run/north.sock", defaultAdmin, "wrong usage"},
		{"cp-1:50051", "cp-1", "wrong usage"},
		{"cp-1:50051", ":0", "wrong usage"},
	} {
		caller, command := client.New(client.SlimCP, client.DefaultServer), &cobra.Command{}
		command.SetContext(t.Context())
		caller.AddFlags(command.Flags())
		if err := command.Flags().Set(client.ServerFlag, c.servers); err != nil {
			t.Fatal(err)
		}
		endpoints, err := adminEndpoints(caller, command, c.admin)
		var got []string
		for _, each := range endpoints {
			if each.TLS != nil {
				each.Address += " TLS"
			}
			got = append(got, each.Address)
		}
		if exit.Code(err) == exit.Usage {
			got = append(got, "wrong usage")
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("--server %s --admin %s: %q, %v, want %s", c.servers, c.admin, got, err, c.want)
		}
	}
}

func TestConsoleWithoutAReplicaFails(t *testing.T) {
	isolate(t)
	closed := listen(t)
	if err := closed.Close(); err != nil {
		t.Fatal(err)
	}
	got := runLine(t, client.DefaultServer, fmt.Sprintf("console --server %s --admin %[1]s", closed.Addr()), exit.Failed)
	clitest.WantParts(t, got.Stderr, "no replica serves the console", closed.Addr().String(), "refused")
	if got.Stdout != "" {
		t.Errorf("it prints %s", got.Stdout)
	}
}
