package server

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

func TestTheLocalSocketNeverPreventsAStart(t *testing.T) {
	for name, c := range map[string]struct {
		path           string
		opens, warning bool
	}{
		"a new folder":          {"run/api.sock", true, false},
		"a northbound listener": {"n.sock", true, false},
		"below a file":          {"file/api.sock", false, true},
	} {
		t.Run(name, func(t *testing.T) {
			folder, log := t.TempDir(), &printed{}
			if err := os.WriteFile(filepath.Join(folder, "file"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
			path := filepath.Join(folder, c.path)
			options := lone(t, fmt.Sprintf("local_socket: \"unix://%s\"\nnorthbound: {endpoint: \"unix://%s/n.sock\", tls: {insecure: true}}", path, folder))
			options.Logger = hclog.New(&hclog.LoggerOptions{Output: log})
			s := New(options)
			if err := s.Start(t.Context()); err != nil {
				t.Fatal(err)
			}
			if info, err := os.Lstat(path); c.opens && (err != nil || info.Mode() != os.ModeSocket|0o660) {
				t.Errorf("the socket is %v: %v", info, err)
			}
			if strings.Contains(log.String(), "there is no local socket") != c.warning {
				t.Errorf("logged:\n%s", log)
			}
			ctx, cancel := context.WithTimeout(t.Context(), stopTimeout)
			defer cancel()
			if err := s.Stop(ctx); err != nil {
				t.Error(err)
			}
			if _, err := os.Lstat(path); err == nil {
				t.Error("the socket is left behind")
			}
		})
	}
}
