package operator

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/internal/input"
	"github.com/slim-cp/slim-cp/internal/sidecar"
	"github.com/slim-cp/slim-cp/internal/sidecar/credential"
	"github.com/slim-cp/slim-cp/internal/sidecar/process"
	"github.com/slim-cp/slim-cp/logging"
)

const defaultSidecarListen = "127.0.0.1:46360"

// sidecarSettings are the flags and the file of a sidecar. The file is read once, and what it
// refers to for each connection.
type sidecarSettings struct {
	path, server, dir, listen, admin string

	text    []byte
	issued  credential.Issued
	triedAt time.Time // It is when the last attempt to connect began.
}

// NewSidecarCommand builds "slim-cp sidecar". It is here because it reaches replicas as the other
// commands do.
func NewSidecarCommand(version string) *cobra.Command {
	var s sidecarSettings
	command := &cobra.Command{
		Use:   "sidecar",
		Short: "Keep a node's links while the control plane is away",
		Long: "Keep a node's links while the control plane is away. The sidecar runs beside one node, holds its stream and passes it on to any replica. " +
			"The flags replace keys of the file.\n\nExit codes: 0 stopped, 1 did not start, 2 wrong command line.",
		Example: "  slim-cp sidecar --config /etc/slim/sidecar.yaml\n  slim-cp sidecar --dir ./sidecar --server http://127.0.0.1:50052,http://127.0.0.1:50062",
		Args:    cobra.NoArgs,
		RunE:    func(command *cobra.Command, _ []string) error { return s.run(command, version) },
	}
	flags := command.Flags()
	flags.StringVarP(&s.path, configFlag, "c", "", "the sidecar's configuration `file`")
	flags.StringVar(&s.server, serverFlag, "", "the southbound `addresses` of the replicas, with commas between them, or one name for all; TLS unless they begin with http://")
	flags.StringVar(&s.dir, "dir", "", "the `directory` for the certificates of node and sidecar")
	flags.StringVar(&s.listen, "listen", "", "the loopback `address` to which the node connects (default "+defaultSidecarListen+")")
	flags.StringVar(&s.admin, "admin", "", "the `address` of probes and metrics")
	return command
}

func (s *sidecarSettings) run(command *cobra.Command, version string) error {
	ctx := command.Context()
	file, doubts, err := s.check(ctx)
	if err != nil {
		return err
	}
	// Neither a reload, which is not needed, nor the end of the log's reader may cost the node its links.
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	logger := logging.New(command.ErrOrStderr(), hclog.LevelFromString(file.LogLevel), file.LogFormat == "json").Logger()
	for _, doubt := range doubts {
		logger.Warn(doubt)
	}
	return process.Run(ctx, process.Options{
		Options: sidecar.Options{Connect: s.connect, Token: s.token, Logger: logger},
		Listen:  file.Listen, Admin: file.Admin, Dir: file.Dir, Version: version,
		LinkSettings: file.Links, Secret: s.secret,
	})
}

// check reads the file and all that it names, and asks nobody.
func (s *sidecarSettings) check(ctx context.Context) (file sidecarFile, doubts []string, err error) {
	if s.path != "" {
		if s.text, err = input.Read(ctx, s.path, input.Settings); err != nil {
			return file, nil, fmt.Errorf("configuration file: %w", err)
		}
	}
	if file, doubts, err = s.read(ctx); err != nil {
		return file, nil, err
	}
	first, _, err := file.replicas(ctx, false)
	switch login, registration := file.Controller.Auth.Check(ctx), file.Auth.Check(ctx); {
	case err != nil:
	case file.Dir == "":
		err = usageErrorf("no directory for the certificates is named: give --dir, or dir in the file of --config")
	case login != nil:
		err = fmt.Errorf("%s: controller.auth: %w", s.path, login)
	case registration != nil:
		err = fmt.Errorf("%s: auth: %w", s.path, registration)
	case hclog.LevelFromString(file.LogLevel) == hclog.NoLevel:
		err = fmt.Errorf("%s: log_level %q: accepted are debug, info, warn and error", s.path, file.LogLevel)
	case file.LogFormat != "text" && file.LogFormat != "json":
		err = fmt.Errorf("%s: log_format %q: accepted are text and json", s.path, file.LogFormat)
	}
	return file, append(doubts, first.doubts...), err
}

// read returns the settings as they are now.
func (s *sidecarSettings) read(ctx context.Context) (sidecarFile, []string, error) {
	f, doubts, err := parseSidecarFile(ctx, s.path, s.text)
	if err != nil {
		return f, nil, fmt.Errorf("%s: %w", s.path, err)
	}
	f.Dir, f.Listen, f.Admin = cmp.Or(s.dir, process.ChooseDir(f.Dir)), cmp.Or(s.listen, f.Listen, defaultSidecarListen), cmp.Or(s.admin, f.Admin)
	f.Controller.Endpoint, f.LogLevel, f.LogFormat = cmp.Or(s.server, f.Controller.Endpoint), cmp.Or(f.LogLevel, "info"), cmp.Or(f.LogFormat, "text")
	return f, doubts, nil
}

func (s *sidecarSettings) connect(ctx context.Context, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	before := s.triedAt
	s.triedAt = time.Now()
	file, _, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	replica, addresses, err := file.replicas(ctx, true)
	if err != nil {
		return nil, err
	}
	if replica.authorization, err = file.Controller.Auth.Header(ctx, &s.issued); err != nil {
		return nil, fmt.Errorf("controller.auth: %w", err)
	}
	if strings.HasPrefix(replica.address, unixScheme) {
		return replica.dial(options...)
	}
	lookUp := net.DefaultResolver.LookupHost
	if replica.proxy != nil {
		lookUp = nil
	}
	anyOf, err := sidecar.AnyOf(ctx, addresses, time.Since(before) < time.Minute, lookUp)
	if err != nil {
		return nil, err
	}
	return replica.dial(append(options, anyOf...)...)
}

func (s *sidecarSettings) token(ctx context.Context, group, node string) (string, error) {
	file, _, err := s.read(ctx)
	if err != nil {
		return "", err
	}
	return file.Auth.Token(ctx, group, node)
}

func (s *sidecarSettings) secret(ctx context.Context) (string, error) {
	file, _, err := s.read(ctx)
	return file.Auth.Secret, err
}
