package server

import (
	"context"
	"fmt"
	"io"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/config"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/server/backup"
)

// backups are the parts that save the state by themselves.
type backups struct {
	schedule *backup.Schedule
	uploader *backup.Uploader
	replaced *backup.ReplacedStates
}

func newBackups(replica backup.Replica, file *config.Config, logger hclog.Logger) backups {
	settings := snapshotSettings(file)
	uploader := backup.NewUploader(replica, settings, logger)
	return backups{
		schedule: backup.NewSchedule(replica, settings, logger),
		uploader: uploader,
		replaced: backup.NewReplacedStates(replacedSettings(file), uploader, logger),
	}
}

// replacedSettings returns where the state before a restore is saved. A lone replica with a data directory
// saves it as a member does by default.
func replacedSettings(file *config.Config) config.Snapshots {
	if file.Cluster == nil && file.Database.Path != "" {
		return config.DefaultSnapshots(file.Database.Path)
	}
	return snapshotSettings(file)
}

// snapshotSettings returns the settings of scheduled snapshots. A lone replica has none.
func snapshotSettings(file *config.Config) config.Snapshots {
	if file.Cluster == nil {
		return config.Snapshots{}
	}
	return file.Cluster.Snapshots
}

// status returns the state of the schedule and of the uploads, or nil if both are off.
func (b backups) status() *slimcppb.SnapshotSchedule {
	status := b.schedule.Status()
	if status != nil {
		status.Upload = b.uploader.Status()
	}
	return status
}

func (b backups) reload(file *config.Config) { b.uploader.Reload(snapshotSettings(file).S3) }

// staleSettingsNotes returns a status note if the file has other settings for uploads than those in effect.
func (b backups) staleSettingsNotes(file *config.Config) []string {
	if snapshotSettings(file).S3 == b.uploader.Settings() {
		return nil
	}
	return []string{"cluster.snapshots.s3 has changed in the configuration file: send SIGHUP"}
}

// RestoreSnapshot restores a snapshot, and returns where the state before it is saved.
func (m operatedReplica) RestoreSnapshot(ctx context.Context, file io.Reader, force bool) (fsm.SnapshotInfo, *slimcppb.ReplacedState, error) {
	s := m.server
	var replaced *slimcppb.ReplacedState
	info, err := m.Replica.RestoreSnapshot(ctx, file, force, func(state *fsm.Snapshot) error {
		replaced = s.backups.replaced.Save(state)
		replaced.Replica = fsm.ReplicaName(s.replica.ReplicaID())
		if replaced.GetFile() == "" && s.backups.replaced.IsOn() && !force {
			return fmt.Errorf("%w: it could not be undone, since %s cannot save the present state: %s", fsm.ErrDestructive, replaced.GetReplica(), replaced.GetProblem())
		}
		return nil
	})
	return info, replaced, err
}
