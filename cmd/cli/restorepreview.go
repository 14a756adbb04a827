package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/fleetdoc"
	"github.com/slim-cp/slim-cp/northbound/rows"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// preview implements "snapshot restore --dry-run". It fetches the cluster's state, and merges the
// file with it as the leader would. The file is not sent, so no replica can restore it by mistake.
func (r *snapshotRestore) preview(command *cobra.Command, file checkedSnapshot) error {
	path, info := file.name(), file.info
	now, err := clusterStatus(r.client, command, "compare "+path)
	switch {
	case err != nil:
		return err
	case now.GetWaiting() != "":
		return fmt.Errorf("%s: the replica is not a member of a cluster yet: %s", path, now.GetWaiting())
	case now.GetClusterId() == "":
		return fmt.Errorf(`%s: the replica is not a member of a cluster: run "slim-cp cluster init" first`, path)
	case info.Schema > now.GetSchema():
		return fmt.Errorf("%s needs schema %d, the cluster uses %d: %s", path, info.Schema, now.GetSchema(), schemaRemedy(now, info.Schema))
	case now.GetLeaderId() == "":
		return fmt.Errorf("%s: the cluster has no leader, which a restore needs", path)
	}
	present, err := fetchState(r.client, command, "compare "+path)
	if err != nil {
		return err
	}
	var warnings []string
	checkKey := func(_ *fsm.View, secret *slimcppb.GroupSecret) (*slimcppb.GroupSecret, error) {
		warning, err := checkEncryptionKey(now, secret.GetKeyId())
		if warning != "" && !slices.Contains(warnings, warning) {
			warnings = append(warnings, warning)
		}
		return secret, err
	}
	options := fsm.RestoreOptions{Now: time.Now(), Force: r.force, Secrets: checkKey}
	merged, err := fsm.RewriteSnapshot(io.Discard, file.reader(), present, options)
	var refusal error
	if errors.Is(err, fsm.ErrDestructive) { // Show the effects all the same.
		refusal, options.Force = fmt.Errorf("%s would be refused: %w", path, err), true
		merged, err = fsm.RewriteSnapshot(io.Discard, file.reader(), present, options)
		merged.Losses = nil
	}
	if err != nil {
		return fmt.Errorf("%s would be refused: %w", path, err)
	}
	warnings = slices.Concat(warnings, merged.RestoreWarnings(), accessWarnings(fleetdoc.Show(present), file))
	at := r.printer.OnlyWide(" at generation %d, index %d", now.GetGeneration(), now.GetIndex())
	heading := "Nothing was changed. Would replace the state" + at + " by " + path
	shown := withWarnings(snapshotInfoProto(info), warnings)
	warnOfSnapshot(command, shown)
	document := output.Extend(shown, map[string]any{"effects": effectDocuments(xslices.Map(merged.Effects, fsm.Effect.Proto))})
	return cmp.Or(r.printer.Message(command, snapshotText(r.printer, heading, shown), document, file.source), refusal)
}

// fetchState returns a copy of the cluster's state.
func fetchState(c *client.Client, command *cobra.Command, action string) (*fsm.View, error) {
	var content bytes.Buffer
	err := c.Connect(command, defaultLongWait, action, func(ctx context.Context, api client.API) error {
		stream, err := api.SaveSnapshot(ctx, &slimcppb.SaveSnapshotRequest{})
		if err != nil {
			return err
		}
		return receiveSnapshot(&content, stream)
	})
	if err != nil {
		return nil, err
	}
	state := fsm.New()
	if err := state.Restore(&content); err != nil {
		return nil, fmt.Errorf("%s: the cluster's state: %w", action, err)
	}
	return state.View(), nil
}

// schemaRemedy says how a cluster gets to a newer schema. Finalizing helps only if all replicas know it.
func schemaRemedy(now *slimcppb.ClusterStatusResponse, schema uint32) string {
	isTooOld := func(replica *slimcppb.ReplicaStatus) bool {
		return rows.HasAnswered(replica) && replica.GetSchema() < schema
	}
	if slices.ContainsFunc(now.GetReplicas(), isTooOld) {
		return "its replicas do not know that schema: upgrade them and finalize, or restore a snapshot from before the upgrade"
	}
	return "finalize its upgrade first"
}

// checkEncryptionKey checks that the replicas have an encryption key that a snapshot needs. The leader
// decrypts the secrets, and re-encrypts them with a key that all replicas have. So a key that is
// missing on the leader is an error, and one that is missing on another replica only a warning.
func checkEncryptionKey(now *slimcppb.ClusterStatusResponse, key string) (warning string, err error) {
	var lacking []string
	var leader *slimcppb.EncryptionKeyIDs
	for _, replica := range now.GetReplicas() {
		keys := replica.GetEncryptionKeys()
		if keys != nil && !slices.Contains(keys.GetIds(), key) {
			lacking = append(lacking, replica.GetName())
		}
		if replica.GetReplicaId() == now.GetLeaderId() {
			leader = keys
		}
	}
	slices.Sort(lacking)
	missing := fmt.Sprintf("the encryption key %.32q is missing on %s: add it to encryption.keys, and restart them", key, strings.Join(lacking, ", "))
	switch {
	case key == "":
	case !slices.Contains(leader.GetIds(), key):
		return "", errors.New(missing)
	case len(lacking) > 0:
		return "a restore would be refused under another leader: " + missing, nil
	}
	return "", nil
}
