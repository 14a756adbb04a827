package process

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/auth"
	"github.com/slim-cp/slim-cp/internal/files/input"
)

// UsageError means that a setting which a flag can supply is missing or malformed.
type UsageError struct{ error }

// InvalidFileError is an error of the sidecar's file that lasts until that file is changed.
type InvalidFileError struct{ error }

// Check returns the errors and warnings that a sidecar would report at startup for a configuration
// file. A missing key that a flag can supply is only a warning.
func Check(ctx context.Context, text []byte) (failures, warnings []input.Problem) {
	f, failures, warnings := Flags{}.decode(ctx, text)
	if len(failures) > 0 {
		return failures, warnings
	}
	failures, more := f.check(ctx)
	return failures, slices.Concat(warnings, more, f.missingSettings())
}

func (f configFile) missingSettings() (problems []input.Problem) {
	if f.Controller.Endpoint == "" {
		problems = append(problems, input.Problem{Text: "no replica is named: give --server, or controller.endpoint in the file of --config"})
	}
	if f.Dir == "" {
		problems = append(problems, input.Problem{Text: "no directory for the certificates is named: give --dir, or dir in the file of --config"})
	}
	return problems
}

// check validates the settings and reads the files that they name, but contacts no service.
func (f configFile) check(ctx context.Context) (failures, warnings []input.Problem) {
	report := func(key string, err error) {
		if input.IsSkippedBlock(err) {
			warnings = append(warnings, input.Problem{Key: key, Text: err.Error()})
		} else if err != nil {
			// A certificate or a token that does not parse is in another file, and may be renewed by itself. So
			// may a secret whose file is still empty.
			isOfOtherFile := errors.As(err, new(*fs.PathError)) || errors.As(err, new(input.ContentError)) ||
				errors.Is(err, auth.ErrShortSecret)
			failures = append(failures, input.Problem{Key: key, Text: err.Error(), IsUnreadable: isOfOtherFile})
		}
	}
	if f.Controller.Endpoint != "" {
		_, skipped, err := f.dialSettings(ctx, false)
		report("controller", err)
		for _, text := range skipped {
			warnings = append(warnings, input.Problem{Key: "controller", Text: text})
		}
	}
	report("controller.auth", f.Controller.Auth.Check(ctx))
	report("auth", f.Auth.Check(ctx))
	report("links", f.Links.Check(f.Auth.Type))
	if f.Links.CAFile != "" {
		if _, err := input.ReadCertificates(ctx, f.Links.CAFile); err != nil {
			report("links", fmt.Errorf("ca_file: %w", err))
		}
	}
	if address, err := netip.ParseAddrPort(f.Listen); err != nil || !address.Addr().IsLoopback() {
		report("listen", fmt.Errorf("%.80q: accepted is a loopback address with a port, such as %s", f.Listen, DefaultListen))
	}
	if _, _, err := net.SplitHostPort(f.Admin); err != nil && f.Admin != "" {
		report("admin", fmt.Errorf("%.80q: accepted is HOST:PORT or :PORT", f.Admin))
	}
	if hclog.LevelFromString(f.LogLevel) == hclog.NoLevel {
		report("log_level", fmt.Errorf("%.80q: accepted are debug, info, warn and error", f.LogLevel))
	}
	if f.LogFormat != "text" && f.LogFormat != "json" {
		report("log_format", fmt.Errorf("%.80q: accepted are text and json", f.LogFormat))
	}
	if strings.HasPrefix(f.Dir, "~") || strings.HasPrefix(f.Dir, "$") {
		warnings = append(warnings, input.Problem{Key: "dir", Text: "only a shell expands ~ and $NAME: write the whole path, or ${env:NAME}"})
	}
	return failures, warnings
}
