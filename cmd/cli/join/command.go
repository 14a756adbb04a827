package join

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/userfile"
	"github.com/slim-cp/slim-cp/cmd/cli/site"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/files/durable"
	"github.com/slim-cp/slim-cp/internal/files/input"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/process"
)

// groupJoin has the flags and the results of one run of "group join".
type groupJoin struct {
	site.Site
	linkCAFile       string
	namespace        string
	noSidecar, force bool
	// settings are the command's own flags. earlier are those of the run that this one repeats, or nil,
	// and keptFlags the names of those that this run has taken over.
	settings  *pflag.FlagSet
	earlier   site.Flags
	keptFlags []string
	// response is the cluster's answer to the redemption of the invitation.
	response *slimcppb.RedeemResponse
	// dialRoute describes how the cluster was reached: directly or through a proxy.
	dialRoute string
	// keptEdits is true if edited files were kept, so that the flags have had no effect.
	keptEdits       bool
	edited          []string
	warnings, notes []string
	// changed is true if the run has written a file of the site.
	changed bool
	// isReconfigured is true in "group configure", whose site may well be running.
	isReconfigured bool
}

// NewCommand builds "slim-cp group join". newContext returns the context in which it works, which ends
// after --timeout.
func NewCommand(newContext func(*cobra.Command) (context.Context, context.CancelFunc)) *cobra.Command {
	var j groupJoin
	command := &cobra.Command{
		Use:   "join INVITATION",
		Short: "Redeem an invitation at the site, and write the files of its node",
		Long: "Redeem an invitation at the site, and write the files of its node and of a sidecar. " +
			"INVITATION is the line, a file that has it, or \"-\" for standard input. Other users can see a line that is an argument. " +
			"The command asks the address in the invitation, and needs no other credentials.\n\n" +
			"As root and with --dir " + site.ServiceDir + ", it sets the files up for the systemd units of the package.\n\n" +
			"It makes and saves the group's secret first. So if it fails halfway, run it again with the same --dir. That undoes no edit, " +
			"and keeps the flags of the earlier run unless you give other values.",
		Args: cmdline.NamedArgs("INVITATION"), ValidArgsFunction: cobra.NoFileCompletions,
		Annotations: map[string]string{client.OwnAddressAnnotation: ""},
		RunE: func(command *cobra.Command, args []string) error {
			ctx, cancel := newContext(command)
			defer cancel()
			line, err := readInvitation(ctx, args[0])
			if err == nil {
				j.settings = command.LocalNonPersistentFlags()
				err = j.keepEarlierFlags(ctx, j.draftPath(line))
			}
			if err == nil {
				if err = j.checkInput(ctx, line); err != nil && len(j.keptFlags) > 0 {
					err = fmt.Errorf("%w (%s)", err, j.keptFlagsText())
				}
			}
			if err == nil {
				err = j.run(ctx, line)
			}
			if err != nil {
				return err
			}
			j.printProxyNote(command)
			return cmp.Or(j.print(command, "has joined"), exit.IfHubsMissed(j.response.GetMissedBy()))
		},
	}
	flags := command.Flags()
	flags.StringVar(&j.Dir, "dir", "slim-site", "the `directory` for the files")
	flags.BoolVar(&j.force, "force", false, "keep no flag of an earlier run, and replace files that were edited, keeping NAME.old, or that another invitation has left there")
	flags.StringVar(&j.Via, "via", "", "redeem at this `HOST:PORT`, such as a port-forward; the certificate must still have the invitation's name, and the files keep its address")
	cmdline.CompleteFlag(command, "via", cobra.NoFileCompletions)
	j.defineSettings(command)
	return command
}

// readInvitation decodes an invitation. The argument is the invitation itself, the name of a file, or
// "-" for standard input.
func readInvitation(ctx context.Context, argument string) (*slimcppb.InvitationLine, error) {
	if _, err := os.Stat(argument); err != nil && argument != input.Stdin {
		line, err := site.Decode(argument)
		if errors.Is(err, site.ErrNoInvitation) { // The argument may be most of a secret invitation, so it is not shown.
			err = fmt.Errorf("the argument names no file that can be read, and %w", err)
		}
		return line, err
	}
	content, err := input.ReadText(ctx, argument, input.Token)
	if err != nil {
		return nil, fmt.Errorf("read the invitation: %w", err)
	}
	return site.Decode(string(content))
}

// checkInput validates the flags and reads the user's files, so that bad input fails before the invitation
// is used up.
func (j *groupJoin) checkInput(ctx context.Context, line *slimcppb.InvitationLine) (err error) {
	j.Group, j.Authorities, j.LinkAuthorities = line.GetGroup(), line.GetAuthorities(), line.GetAuthorities()
	if j.Addresses, err = site.TLSAddresses(line.GetAddresses()); err != nil {
		return errors.New("the invitation has a wrong address")
	}
	return j.checkSettings(ctx)
}

// checkSettings validates the flags, and reads the files that they name.
func (j *groupJoin) checkSettings(ctx context.Context) (err error) {
	if err := j.checkFlags(); err != nil {
		return err
	}
	hasLoadedCAs := j.isReconfigured && slices.Contains(j.keptFlags, "--link-ca-file") // The file of the join may be gone.
	if j.linkCAFile != "" && !hasLoadedCAs {
		if j.LinkAuthorities, err = site.ReadAuthorities(ctx, j.linkCAFile); err != nil {
			return fmt.Errorf("--link-ca-file: %w", err)
		}
		if j.linkCAFile, err = filepath.Abs(j.linkCAFile); err != nil {
			return err
		}
	}
	if j.CertFile != "" {
		if err := j.readCertificate(ctx); err != nil {
			return fmt.Errorf("--cert-file and --key-file: %w", err)
		}
	}
	if j.MTLSOnly { // Clear the CAs only now: readCertificate needs them, to check the certificate as other sites probably will.
		j.LinkAuthorities = nil
	}
	if j.Dir, err = filepath.Abs(j.Dir); err != nil {
		return err
	}
	j.FitToMachine()
	j.Tunnel = j.Tunnel || j.earlier[tunnelSetting] != "" && j.Sidecar != ""
	_, err = j.Files()
	return err
}

// readCertificate reads and checks --cert-file and --key-file. The files are not moved, so that
// whatever renews them keeps working.
func (j *groupJoin) readCertificate(ctx context.Context) error {
	var problems [4]error
	j.Cert, problems[0] = input.ReadText(ctx, j.CertFile, input.Keys)
	j.Key, problems[1] = input.ReadText(ctx, j.KeyFile, input.Keys)
	j.CertFile, problems[2] = filepath.Abs(j.CertFile)
	j.KeyFile, problems[3] = filepath.Abs(j.KeyFile)
	if err := cmp.Or(problems[:]...); err != nil {
		return err
	}
	pair, err := input.ParseKeyPair(j.Cert, j.Key)
	if err != nil {
		return err
	}
	j.warnings, err = j.ValidateCertificate(pair, time.Now())
	return err
}

// draftPath returns the file in which the secret for an invitation is saved before it is redeemed.
func (j *groupJoin) draftPath(line *slimcppb.InvitationLine) string {
	hash := sha256.Sum256(line.GetCode())
	return filepath.Join(j.Dir, site.DraftPrefix+fsm.InvitationID(hash[:]))
}

// run saves the group's secret in a draft file, redeems the invitation, and only then writes the files
// of the node, which may be running.
func (j *groupJoin) run(ctx context.Context, line *slimcppb.InvitationLine) error {
	draft := j.draftPath(line)
	unlock, err := userfile.LockFolderOf(ctx, draft)
	if err != nil {
		return err
	}
	defer unlock()
	if err := os.MkdirAll(j.Dir, 0o700); err != nil {
		return err
	}
	unignore, err := j.KeepOutOfGit()
	if err != nil {
		return err
	}
	isNew, err := j.loadOrCreateSecret(draft)
	if err == nil && !isNew {
		err = j.checkKeepsSettings(ctx)
	}
	if err != nil {
		unignore()
		return err
	}
	if refused, err := j.redeem(ctx, line); err != nil {
		if refused && isNew {
			unignore()
			_, _ = os.Remove(draft), os.Remove(j.Dir) // Removing the directory fails unless it is empty.
		} else if refused {
			err = fmt.Errorf(`%w (the files of an earlier run in %s are unchanged; "slim-cp group configure" changes them)`, err, j.Dir)
		}
		return err
	}
	if err := j.writeSiteFiles(); err != nil {
		return fmt.Errorf("%w (the invitation is redeemed: run the same command again)", err)
	}
	if len(j.edited) > 0 {
		j.warnf("%s", j.editedText())
	}
	if len(j.keptFlags) > 0 {
		j.notef("Some flags are %s.", j.keptFlagsText())
	}
	return nil
}

func (j *groupJoin) editedText() string {
	return "the settings stay as they are, since these files are from an older version or were edited: " +
		strings.Join(j.edited, ", ") + "; --force replaces them"
}

// loadOrCreateSecret loads the group's secret that an earlier run with this invitation saved at path,
// or saves a new secret there. Each invitation gets a new secret, since it may have been issued to
// replace a leaked secret.
func (j *groupJoin) loadOrCreateSecret(path string) (isNew bool, err error) {
	secret, err := input.ReadFound(context.Background(), path, input.Secret)
	if j.Secret = string(secret); !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	j.Secret = rand.Text() + rand.Text()
	files, _ := j.Files() // checkInput has already returned any error of Files.
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if _, err := os.Lstat(filepath.Join(j.Dir, name)); err == nil && !j.force {
			return false, fmt.Errorf("%s has %s already: give another --dir, or --force%s", j.Dir, name, j.earlierFlagsHint())
		}
	}
	return true, durable.WriteFile(path, []byte(j.Secret))
}

func (j *groupJoin) writeSiteFiles() error {
	outcome, err := j.Save(j.force)
	if err != nil {
		return err
	}
	j.changed = outcome.Wrote // The first run with an invitation always writes its secret.
	if j.edited, j.keptEdits = outcome.Edited, len(outcome.Edited) > 0; !j.keptEdits {
		if err := j.flagsToRecord().Save(j.Dir); err != nil {
			return err
		}
	}
	if len(outcome.Replaced) > 0 {
		j.warnf("these files were replaced: %s; restart the site if it runs", strings.Join(outcome.Replaced, ", "))
	}
	if j.Kubernetes || j.noSidecar {
		return nil
	}
	// Create the certificates of node and sidecar in advance. The node may start before the sidecar,
	// and one before 3.6.1 exits if they are missing.
	listen := netip.MustParseAddrPort(j.Sidecar).Addr().AsSlice()
	if j.Service == nil {
		return process.PrepareCertificates(filepath.Join(j.Dir, site.SidecarDir), listen)
	}
	if j.keptEdits { // Edited files may name another state directory, so create no certificates in the default one.
		return nil
	}
	if err := process.PrepareForSystemdUnit(site.StateDir, listen, j.Service.UID, j.Service.GID); err != nil {
		j.warnf("start the sidecar before the node, since their certificates cannot be made now: %v", err)
	}
	return nil
}
