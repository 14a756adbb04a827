package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/internal/telemetry/logging"
	"github.com/slim-cp/slim-cp/server"
	"github.com/slim-cp/slim-cp/server/preflight"
)

// defaultFile is the configuration file that is read if it exists and no other file is named.
const defaultFile = "config.yaml"

// Exit codes of serve, beside those that all commands share.
const (
	exitRemoved       = 10
	exitStoreFailed   = 11
	exitUnknownSchema = 12
	exitLeft          = 13
)

func withExitCode(err error) error {
	switch {
	case errors.Is(err, server.ErrLeft):
		return exit.Quietly(exitLeft)
	case errors.Is(err, cluster.ErrRemoved):
		return exit.WithCode(exitRemoved, err)
	case errors.Is(err, cluster.ErrUnknownSchema):
		return exit.WithCode(exitUnknownSchema, err)
	case errors.Is(err, cluster.ErrStoreFailed):
		return exit.WithCode(exitStoreFailed, err)
	}
	return err
}

// serve runs a replica until the context ends. Writes to stderr must not block on its reader.
func serve(ctx context.Context, file string, stdout, stderr io.Writer) error {
	read := func() (*config.Config, error) { return loadConfig(ctx, file) }
	settings, err := read()
	if problems, ok := errors.AsType[config.Errors](err); ok && input.IsInvalid(problems) {
		return exit.WithCode(exit.InvalidFile, err)
	}
	if err != nil {
		return err
	}
	// From here on SIGHUP does not end the process.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	// Ignore SIGPIPE, so that the replica keeps running if the reader of its output exits.
	signal.Ignore(syscall.SIGPIPE)
	output := logging.NewWriter(stdout)
	defer flushAndClose(output)
	log := newLog(settings.Tracing, stderr)
	logger := log.Logger()
	for _, warning := range settings.Warnings {
		logger.Warn(warning)
	}
	for _, warning := range preflight.SharedAuthorities(ctx, cmp.Or(file, defaultFile), settings) {
		logger.Warn(warning.Error())
	}
	return withExitCode(server.Run(ctx, server.Options{
		Config: settings, Reload: read, Hangups: hangups, Version: versionText(), Logger: logger, Log: log,
		Stdout: output.At(hclog.Info), Stderr: stderr,
	}))
}

// loadConfig reads a configuration file, or defaultFile if file is "". It refuses a file with settings
// that this version does not support.
func loadConfig(ctx context.Context, file string) (*config.Config, error) {
	settings, err := config.Load(ctx, cmp.Or(file, defaultFile))
	if file == "" && errors.Is(err, fs.ErrNotExist) {
		return config.Default(), nil
	}
	if err != nil {
		return nil, err
	}
	if settings.IsNodesFile {
		const why = " is a SLIM node's file, with which a replica would keep no state and admit every node: name the replica's file"
		return nil, config.Errors{{Text: cmp.Or(file, defaultFile) + why}}
	}
	if problems := settings.Unserved(); len(problems) > 0 {
		return nil, config.Errors(problems)
	}
	return settings, nil
}

func newLog(tracing config.Tracing, stderr io.Writer) *logging.Log {
	return logging.New(stderr, hclog.LevelFromString(tracing.LogLevel), tracing.Format == config.LogJSON)
}
