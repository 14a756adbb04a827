package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	"github.com/slim-cp/slim-cp/keyring"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// copyDir holds the copy. It is in the data directory, which is private, and in a
	// container often the only place to write.
	copyDir = "import.tmp"
	// callTimeout bounds each call to the cluster.
	callTimeout   = 15 * time.Second
	retryInterval = time.Second
	// maxLogged skipped rows are named in the log.
	maxLogged = 20
	// action names the import in the audit history.
	action = "import database"
)

// Replica is what an Importer needs of a replica.
type Replica interface {
	ReplicaID() string
	// Read is linearizable.
	Read(ctx context.Context) (*fsm.View, error)
	Propose(ctx context.Context, command *slimcppb.Command) (fsm.Result, error)
}

// Importer imports the database at Path when a replica starts.
type Importer struct {
	Path, DataDir string
	// Fleet is what the replica's own file says. It tells in which mode upstream ran.
	Fleet   *slimcppb.FleetConfig
	Replica Replica
	Keyring keyring.Keyring
	Logger  hclog.Logger
	// Audit is the file of changes, nil if there is none.
	Audit hclog.Logger

	plan *Plan // nil until the file was read
}

// Run imports the file unless the cluster has imported one. It waits for a leader until the
// context ends. After an error the replica must not take nodes.
func (i *Importer) Run(ctx context.Context) error {
	if err := os.RemoveAll(filepath.Join(i.DataDir, copyDir)); err != nil {
		return fmt.Errorf("remove the copy of an interrupted import: %w", err)
	}
	if Absent(i.Path) {
		i.Logger.Info("no database of upstream to import", "file", i.Path)
		return nil
	}
	for {
		err := i.attempt(ctx)
		if err == nil {
			return nil
		}
		if !temporary(err) {
			return fmt.Errorf("database.path: cannot import %s: %w; to start without its topology and secrets, move the file away", i.Path, err)
		}
		i.Logger.Warn("could not import upstream's database yet, retrying", "error", err)
		if !sleep.For(ctx, retryInterval) {
			return ctx.Err()
		}
	}
}

// temporary reports whether the next attempt may get another answer.
func temporary(err error) bool {
	return slices.ContainsFunc([]error{
		cluster.ErrNoLeader, cluster.ErrNotLeader, cluster.ErrOverloaded, cluster.ErrUnknownOutcome,
		fsm.ErrStaleGeneration, fsm.ErrStale, fsm.ErrConfigManaged, context.DeadlineExceeded,
	}, func(target error) bool { return errors.Is(err, target) })
}

func (i *Importer) attempt(ctx context.Context) error {
	bounded, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	view, err := i.Replica.Read(bounded)
	if err != nil || !i.due(view) {
		return err
	}
	if i.plan == nil {
		if i.plan, err = i.read(ctx); err != nil {
			return err
		}
	}
	if i.plan.InUse {
		return errors.New("another process has it open: stop upstream's control plane")
	}
	if i.plan.empty() && !fsm.FileTopology(i.Fleet) { // A complete copy may follow.
		i.Logger.Warn("upstream's database has no links and no secrets, and does not count as imported: if it is a copy, copy its -wal file too and restart",
			"file", i.Path, "skipped", strings.Join(i.plan.Skipped[:min(len(i.plan.Skipped), maxLogged)], "; "))
		return nil
	}
	if err := i.propose(ctx, view); err != nil {
		return err
	}
	i.report()
	return nil
}

// due reports whether the file is to be imported now, and logs why not.
func (i *Importer) due(view *fsm.View) bool {
	logger := i.Logger.With("file", i.Path)
	switch imported := view.ImportedDatabase(); {
	case i.plan != nil && imported == i.plan.SHA256: // the answer to an attempt was lost
		i.report()
	case imported != "":
		switch source, err := scan(i.Path, ""); {
		case err != nil:
			logger.Warn("ignoring an unreadable database: the cluster has imported one", "error", err, "imported", imported)
		case source.SHA256 == imported:
			logger.Info("this database was imported earlier and is no longer needed", "sha256", imported)
		default:
			logger.Warn("ignoring this database: the cluster has imported another one", "sha256", source.SHA256, "imported", imported)
		}
	case view.ActiveSchema() < fsm.ImportSchema: // it ran without the file before the upgrade, too
		logger.Warn(`not importing this database until the first start after "slim-cp cluster finalize-upgrade"; move it away to prevent that`)
	case view.ConfigManaged() && !fsm.FileTopology(i.Fleet):
		logger.Warn("not importing this database while a configuration file manages the cluster's topology")
	default:
		return true
	}
	return false
}

func (i *Importer) read(ctx context.Context) (*Plan, error) {
	dir := filepath.Join(i.DataDir, copyDir)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	plan, err := Read(ctx, i.Path, dir, i.Fleet)
	return plan, cmp.Or(err, os.RemoveAll(dir))
}

// propose needs no request id: the state refuses a second import.
func (i *Importer) propose(ctx context.Context, view *fsm.View) (err error) {
	for _, group := range i.plan.SecretGroups() {
		if view.HasAPISecret(group) {
			delete(i.plan.secrets, group)
			i.plan.Skipped = append(i.plan.Skipped, fmt.Sprintf("secret of group %q: an operator has set one in this cluster", group))
		}
	}
	database := i.plan.command()
	for at, secret := range database.GetSecrets() {
		if database.Secrets[at], err = i.Keyring.Import(view, secret); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	result, err := i.Replica.Propose(ctx, &slimcppb.Command{
		Schema: fsm.ImportSchema, Generation: view.Generation(), Caller: i.caller(),
		Payload: &slimcppb.Command_ImportDatabase{ImportDatabase: database},
	})
	return cmp.Or(err, result.Err)
}

func (i *Importer) caller() *slimcppb.Caller {
	return &slimcppb.Caller{
		Identity: i.Replica.ReplicaID(), Proof: "replica", Action: action,
		Subject: fmt.Sprintf("file=%.1024q sha256=%s %s", i.Path, i.plan.SHA256, i.plan.Summary()),
	}
}

func (i *Importer) report() {
	i.Logger.Info("imported upstream's database", "file", i.Path, "sha256", i.plan.SHA256,
		"imported", i.plan.Summary(), "not_imported", strings.Join(i.plan.Notes, "; "))
	if skipped := i.plan.Skipped; len(skipped) > 0 {
		i.Logger.Warn("some rows of upstream's database were not imported", "count", len(skipped),
			"first", strings.Join(skipped[:min(len(skipped), maxLogged)], "; "))
	}
	if from := i.caller(); i.Audit != nil {
		i.Audit.Info("operator's change", "action", action, "subject", hclog.Quote(from.GetSubject()),
			"identity", hclog.Quote(from.GetIdentity()), "proof", from.GetProof(), "outcome", "committed")
	}
}
