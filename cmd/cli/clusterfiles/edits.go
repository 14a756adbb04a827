package clusterfiles

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// driftingKeys are the settings that change with the list of replicas and the encryption keys. Later
// runs do not update a file that the user has edited, so a difference in these keys is not taken for
// one of the user's edits.
var driftingKeys = slices.Concat(perReplicaKeys, []string{"cluster.join", "encryption.keys", siteAddressKey})

// siteAddressKey is missing in files from version 0.4.0, so its absence does not count as a deletion by the user.
const siteAddressKey = "cluster.site_address"

// localSocketKey is missing in files before version 0.10.0, so its absence is no deletion either.
const localSocketKey = "local_socket"

// uploadsKey has the settings of uploads, all of which SIGHUP reloads.
const uploadsKey = "cluster.snapshots.s3"

// editedSettings returns the parsed settings of each replica's file that the user has edited and that
// can be parsed.
func (d *directory) editedSettings(ctx context.Context) (all []*yaml.Node, err error) {
	for _, replica := range d.inventory.Replicas {
		present, edited, err := d.readAndDetectEdit(ctx, replica.Folder()+"/"+replicaFileName)
		if err != nil {
			return nil, err
		}
		if settings, malformed := parseTree(present.content); edited && malformed == nil && len(northboundListeners(settings)) > 0 {
			all = append(all, settings)
		}
	}
	return all, nil
}

// updateReplicaFile writes a replica's slim-cp.yaml, unless the user has edited it.
func (d *directory) updateReplicaFile(ctx context.Context, replica Replica, wanted replicaFile, c inventoryChange) error {
	present, edited, err := d.readAndDetectEdit(ctx, wanted.name)
	if err != nil {
		return err
	}
	settings, malformed := parseTree(present.content)
	if !edited || bytes.Equal(present.content, normalizeText(wanted.content)) {
		if needsRestart(settings, wanted.settings) {
			d.replicasToRestart = append(d.replicasToRestart, replica.Name)
		}
		d.warnOfMovedSouthbound(settings, wanted.settings)
		// Check whether the new file changes who has access. A missing old file counts as a change,
		// since it may have had any roles.
		sameAccess := slices.Equal(accessFingerprint(settings), accessFingerprint(wanted.settings)) && slices.Equal(clientCAs(settings), clientCAs(wanted.settings))
		sameListeners := len(northboundListeners(settings)) == len(northboundListeners(wanted.settings)) &&
			(lookUp(settings, localSocketKey) == nil) == (lookUp(wanted.settings, localSocketKey) == nil)
		if !slices.Contains(c.newlyNamed, replica) && (!sameAccess || !sameListeners) {
			d.accessChanged = true
		}
		return d.putOrWriteBeside(ctx, wanted.file)
	}

	readable := malformed == nil && lookUp(settings, "northbound") != nil
	if !readable {
		settings = wanted.templateOnly
	}
	advice := d.adviceForEdit(replica, settings, wanted)
	// An unparsable file that mentions roles counts as granting other roles: it may be a broken copy of
	// the file that a replica runs with.
	otherRoles := !slices.Equal(accessFingerprint(settings), accessFingerprint(wanted.settings)) || !readable && bytes.Contains(present.content, []byte("roles"))
	if !otherRoles {
		d.warnf("%s was edited, so it stays and may differ from the other replicas' files: %s", d.path(wanted.name), advice)
		return d.writeNewBeside(ctx, wanted.file)
	}
	d.replicasWithOtherRoles = append(d.replicasWithOtherRoles, replica.Name)
	if len(c.newNonAdmins) > 0 {
		d.refusals = append(d.refusals, fmt.Sprintf("%s was edited and would not give %s the new role: %s",
			d.path(wanted.name), strings.Join(c.newNonAdmins, ", "), advice))
	} else if len(c.newlyNamed) > 0 {
		d.refusals = append(d.refusals, fmt.Sprintf("%s was edited and grants other roles than a new replica would: %s", d.path(wanted.name), advice))
	}
	d.warnf("%s was edited, so it stays and grants other roles than generated files do: %s", d.path(wanted.name), advice)
	for _, name := range c.removedOperators {
		if role := roleOf(settings, name); role != "" {
			d.warnf("%s still has the role %s at %s, until that edited file is changed", name, role, replica.Name)
		}
	}
	return d.writeNewBeside(ctx, wanted.file)
}

// adviceForEdit returns the advice on how to turn an edited replica file back into a generated one.
func (d *directory) adviceForEdit(replica Replica, edited *yaml.Node, wanted replicaFile) string {
	retry := "delete " + replica.Folder() + "/" + replicaFileName + "* and run this command again"
	keys := d.editedKeys(edited, wanted)
	if len(keys) == 0 {
		return "compare it with " + replicaFileName + ".new; if you need nothing of it, " + retry
	}
	return fmt.Sprintf("move %s into %s, %s", strings.Join(keys, ", "), SettingsFile, retry)
}

// editedKeys returns the keys whose edits by the user would be lost if the file were regenerated: keys
// with values that would vanish, and deleted keys that would return.
func (d *directory) editedKeys(edited *yaml.Node, wanted replicaFile) (keys []string) {
	has, plain, gets := flatten(edited), flatten(wanted.templateOnly), flatten(wanted.settings)
	for _, key := range slices.Sorted(maps.Keys(has)) {
		lost := slices.ContainsFunc(without(has[key], gets[key]), func(value string) bool {
			return !d.isRevokedRole(key, value, wanted.settings)
		})
		if lost && !slices.Contains(driftingKeys, key) {
			keys = append(keys, sectionOf(key))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(plain)) {
		isMissing := has[key] == nil && gets[key] != nil
		olderFilesLackIt := key == siteAddressKey || key == localSocketKey
		if isMissing && !olderFilesLackIt && !slices.Contains(keys, sectionOf(key)) {
			keys = append(keys, "the deletion of "+sectionOf(key))
		}
	}
	return union(keys)
}

// isRevokedRole reports whether a value in an edited file gives an operator a role that a later run has
// revoked. Moving that value into the shared settings would restore the role at every replica.
func (d *directory) isRevokedRole(key, name string, wanted *yaml.Node) bool {
	role := strings.TrimSuffix(strings.TrimPrefix(key, "northbound.roles."), ".names")
	return slices.Contains(rolesByRank, role) && d.inventory.everHadFolder(name) && outranks(role, roleOf(wanted, name))
}

// sectionOf shortens a key's path to its first two keys, such as northbound.roles.
func sectionOf(path string) string {
	keys := strings.SplitN(path, ".", 3)
	return strings.Join(keys[:min(len(keys), 2)], ".")
}

// needsRestart reports whether a replica needs a restart, and not only SIGHUP, to go from the settings
// before to the settings after. It is true if before is nil.
func needsRestart(before, after *yaml.Node) bool {
	fixed := func(settings *yaml.Node) map[string][]string {
		values := flatten(settings)
		maps.DeleteFunc(values, func(key string, _ []string) bool {
			reloaded := key == "tracing.log_level" || key == siteAddressKey || strings.HasPrefix(key, "northbound") && strings.HasSuffix(sectionOf(key), ".roles")
			onlyToJoin := key == "cluster.join" || key == "cluster.bootstrap_expect"
			return reloaded || onlyToJoin || strings.HasPrefix(key, uploadsKey+".")
		})
		return values
	}
	return !maps.EqualFunc(fixed(before), fixed(after), slices.Equal)
}
