package operator

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// previewRestore implements "snapshot restore --dry-run" by comparing the file with the cluster's
// status. The file is not sent, since an older replica would ignore a dry-run option and restore it.
func (t *commandTree) previewRestore(command *cobra.Command, file checkedSnapshot, force bool) error {
	path, info := file.source, file.info
	now, err := t.clusterStatus(command, "compare "+path)
	switch {
	case err != nil:
		return err
	case now.GetWaiting() != "":
		return fmt.Errorf("%s: the replica is not a member of a cluster yet: %s", path, now.GetWaiting())
	case now.GetClusterId() == "":
		return fmt.Errorf(`%s: the replica is not a member of a cluster: run "slim-cp cluster init" first`, path)
	case info.ClusterID != now.GetClusterId() && !force:
		return fmt.Errorf("%s: %w: it is of %q, this cluster is %q; --force restores it all the same", path, fsm.ErrOtherCluster, info.ClusterID, now.GetClusterId())
	case info.Distrusted != "" && !force:
		return fmt.Errorf("%s: %s", path, snapshotInfoProto(info).GetWarning())
	case info.Schema > now.GetSchema():
		return fmt.Errorf("%s needs schema %d, the cluster uses %d: %s", path, info.Schema, now.GetSchema(), schemaRemedy(now, info.Schema))
	case now.GetLeaderId() == "":
		return fmt.Errorf("%s: the cluster has no leader, which a restore needs", path)
	}
	if err := t.checkSecrets(command, file, now); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	warnings, err := t.restoreWarnings(command, file, force)
	if err != nil {
		return err
	}
	at := t.onlyWide(" at generation %d, index %d", now.GetGeneration(), now.GetIndex())
	heading := "Nothing was changed. Would replace the state" + at + " by " + path
	return t.printSnapshot(command, path, heading, withWarnings(snapshotInfoProto(info), warnings))
}

// schemaRemedy says how a cluster gets to a newer schema. Finalizing helps only if all replicas know it.
func schemaRemedy(now *slimcppb.ClusterStatusResponse, schema uint32) string {
	isTooOld := func(replica *slimcppb.ReplicaStatus) bool {
		return hasAnswered(replica) && replica.GetSchema() < schema
	}
	if slices.ContainsFunc(now.GetReplicas(), isTooOld) {
		return "its replicas do not know that schema: upgrade them and finalize, or restore a snapshot from before the upgrade"
	}
	return "finalize its upgrade first"
}

// restoreWarnings returns the warnings about what a restore changes, or an error if it must not begin.
// The client compares the states, since a dry run sends no file. It stops at the first question that
// fails, since each may cost a whole timeout.
//
// If slim-cp has chosen the snapshot, cutting off a connected group needs force: the newest state may be
// the very mistake that is to be undone. A snapshot that the operator has named is never refused.
func (t *commandTree) restoreWarnings(command *cobra.Command, file checkedSnapshot, force bool) ([]string, error) {
	mayRefuse := file.isChosen && !force
	saved := fsm.New()
	var groups runningGroups
	var access []string
	fleet, err := fetch(t, command, "read the fleet configuration", &slimcppb.GetFleetConfigRequest{}, client.GetFleetConfig)
	if err == nil {
		err = saved.Restore(file.reader())
	}
	if err == nil {
		access = accessWarnings(fleet, saved.View())
		groups, err = t.fetchRunningGroups(command, fleet)
	} else if status.Code(err) != codes.Unimplemented { // A replica of 0.1.0 has neither rules nor a guard.
		access = []string{"the guard, the rules and the segments may differ from the snapshot's; " + accessRemedy}
	}
	switch {
	case err != nil && mayRefuse:
		return nil, fmt.Errorf("%w; so the newest snapshot, %s, might cut off connected groups: name it, or use --force", err, file.source)
	case status.Code(err) == codes.Unimplemented:
		return access, nil
	case err != nil:
		return append([]string{"groups may lose their secrets or their links (" + oneLine(err.Error()) + ")"}, access...), nil
	}
	losses := lossesOfRestore(groups, saved.View())
	if mayRefuse && len(losses.connected) > 0 {
		warn(command, losses.warnings()...)
		return nil, fmt.Errorf(`the newest snapshot, %s, would cut off connected groups: %s; `+
			`name an older one of "slim-cp snapshot list", or restore this one with --force`, file.source, groupsText(losses.connected))
	}
	return append(losses.warnings(), access...), nil
}

// checkSecrets returns an error if a restore would fail because of a group's secret in the snapshot
// file: the secret is redacted and the cluster has none, or its encryption key is missing.
func (t *commandTree) checkSecrets(command *cobra.Command, file checkedSnapshot, now *slimcppb.ClusterStatusResponse) error {
	snapshot, err := fsm.ReadSnapshot(file.reader())
	if err != nil {
		return err
	}
	keyOf, redacted := snapshot.SecretKeys()
	if len(keyOf)+len(redacted) == 0 {
		return nil
	}
	present, dropped, err := t.secretGroups(command)
	if err != nil {
		return err
	}
	for _, group := range redacted {
		if !present[group] && !dropped[group] {
			return fmt.Errorf("a restore would be refused: the secret of group %q is redacted, and the cluster has none: give the group a secret first", group)
		}
	}
	maps.DeleteFunc(keyOf, func(group, _ string) bool { return dropped[group] })
	for _, key := range slices.Compact(slices.Sorted(maps.Values(keyOf))) {
		warning, err := checkEncryptionKey(now, key)
		if err != nil {
			return err
		}
		if warning != "" {
			warn(command, warning)
		}
	}
	return nil
}

// secretGroups returns the groups that currently have a secret, and the evicted groups whose secret a
// restore would drop.
func (t *commandTree) secretGroups(command *cobra.Command) (present, dropped map[string]bool, err error) {
	fleet, err := fetch(t, command, "list secrets", &slimcppb.GetFleetConfigRequest{}, client.GetFleetConfig)
	if err != nil {
		return nil, nil, err
	}
	present, dropped = groupsWithSecret(fleet), map[string]bool{}
	evictions, _, err := fetchAll(t, command, "list evictions", &slimcppb.ListEvictionsRequest{}, client.ListEvictions)
	for _, eviction := range evictions {
		if eviction.GetNodeId() == "" && !present[eviction.GetGroup()] {
			dropped[eviction.GetGroup()] = true
		}
	}
	return present, dropped, err
}

func groupsWithSecret(fleet *slimcppb.GetFleetConfigResponse) map[string]bool {
	groups := map[string]bool{}
	for _, group := range append(mapSlice(fleet.GetConfig().GetSecrets(), (*slimcppb.GroupSecret).GetGroup), fleet.GetCommandSecrets()...) {
		groups[group] = true
	}
	return groups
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
	case leader == nil:
		return fmt.Sprintf("a restore needs the encryption key %.32q, and this version of the control plane does not say whether it has that", key), nil
	case !slices.Contains(leader.GetIds(), key):
		return "", fmt.Errorf("a restore would be refused: %s", missing)
	case len(lacking) > 0:
		return "a restore would be refused under another leader: " + missing, nil
	}
	return "", nil
}
