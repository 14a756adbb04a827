package fsm

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/internal/text/unicode15"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Errors of the commands about replicas.
var (
	// ErrReplicaRemoved means that the replica's id was removed from the cluster. That id is never
	// admitted again: the replica sets its data aside and joins under a new id.
	ErrReplicaRemoved = errors.New("replica id was removed from the cluster")
	// ErrInactiveSchema means that a command or snapshot needs a schema that the cluster has not been
	// upgraded to (protocol X5).
	ErrInactiveSchema = errors.New("schema is not active before the upgrade is finalized")
	// ErrOldSchema means that a replica does not support the required schema.
	ErrOldSchema = errors.New("replica's version is too old")
	// ErrEarlierStart means that the state has recorded a later start of the replica's data directory.
	// The caller therefore runs on a copy of that directory, or on an older disk image.
	ErrEarlierStart = errors.New("a later start of this replica is known: its data directory was copied, or put back from an older image")
)

// Replica is the state's record of a replica.
type Replica struct {
	ID string
	// Fingerprint identifies the fleet configuration that the replica last submitted from its file. It
	// is empty if it has submitted none (protocol T2).
	Fingerprint []byte

	// BootID, Name, Address, Version, Schema and Boots are what the replica reported at its last start.
	BootID  string
	Name    string
	Address string // of its cluster port
	Version string
	Schema  uint32 // the newest schema that it supports; 0 if not reported
	Boots   uint64 // how often it has started on its data directory; 0 if not reported

	// Confirmed is an index up to which the replica's log is known to have had all committed entries,
	// or 0 if none has been recorded.
	Confirmed uint64

	// MembershipKey is the index of the newest membership key on the replica's disk, or 0 if it has
	// reported none. An older key does not authenticate this replica.
	MembershipKey uint64
	// EncryptionKeys are the ids of the keys with which the replica can decrypt secrets.
	EncryptionKeys []string

	// Failure is why the leader considers the replica failed, or empty if it does not.
	Failure string

	// Demoted is true if an operator keeps the replica from voting.
	Demoted bool
	// Removed is true if the replica was removed from the cluster. The record is kept so that its id
	// stays barred.
	Removed bool
	// NameAllowed is true if the replica was removed and an operator has allowed another replica to use its name.
	NameAllowed bool
}

// Presented reports whether the replica has ever submitted the fleet configuration in its file. The
// existence of its record shows only that it has started (protocol T2).
func (r *Replica) Presented() bool { return len(r.Fingerprint) > 0 }

// Replicas yields the records of all replicas, removed ones included, sorted by id.
func (t *tables) Replicas() iter.Seq[*Replica] { return scan(t.replicas) }

// Replica returns the record of a replica, even if it was removed.
func (t *tables) Replica(id string) (*Replica, bool) { return t.replicas.get(&Replica{ID: id}) }

// ReplicaRemoved reports whether the id was removed from the cluster.
func (t *tables) ReplicaRemoved(id string) bool {
	replica, ok := t.Replica(id)
	return ok && replica.Removed
}

// ActiveSchema is the newest schema that a command may need (protocol X5). It is 1
// until an upgrade is finalized.
func (t *tables) ActiveSchema() uint32 { return t.meta.ActiveSchema }

// hasFlowSchema reports whether the cluster runs schema 5 (flowSchema) or a later one.
func (t *tables) hasFlowSchema() bool { return t.meta.ActiveSchema >= flowSchema }

// hasSiblingSchema reports whether the cluster runs schema 6 (siblingSchema) or a later one.
func (t *tables) hasSiblingSchema() bool { return t.meta.ActiveSchema >= siblingSchema }

// recordReplica stores what a replica reports about itself when it starts.
func (a *applier) recordReplica(command *slimcppb.RecordReplica) Result {
	replica, err := a.replicaForUpdate(command.GetReplicaId())
	if err != nil {
		return Result{Err: err}
	}
	if schema := command.GetSchema(); schema < a.meta.ActiveSchema {
		return Result{Err: fmt.Errorf("%w: it knows schema %d, the cluster uses schema %d", ErrOldSchema, schema, a.meta.ActiveSchema)}
	}
	if a.meta.ActiveSchema >= historySchema {
		if replica.startedAfter(command.GetBoots(), command.GetBootId()) {
			return Result{Err: fmt.Errorf("%w: start %d of %s, %d is known", ErrEarlierStart, command.GetBoots(), unicode15.Quote(replica.ID), replica.Boots)}
		}
		replica.Boots = max(replica.Boots, command.GetBoots())
	}
	if a.meta.ActiveSchema >= securitySchema {
		if key := command.GetMembershipKey(); key <= a.index() {
			replica.MembershipKey = max(replica.MembershipKey, key)
		}
		replica.EncryptionKeys = command.GetEncryptionKeys()
	}
	replica.BootID, replica.Name, replica.Address = command.GetBootId(), command.GetName(), command.GetAddress()
	replica.Version, replica.Schema = command.GetVersion(), command.GetSchema()
	a.setReplica(replica)
	return Result{}
}

// recordConfirmedIndexes records up to which index each replica has the log, as the leader has reported
// it. That index precedes this command, so all entries up to it are committed. A replica whose log
// later ends before it has therefore lost committed entries.
func (a *applier) recordConfirmedIndexes(confirmed []*slimcppb.ConfirmedIndex) {
	for _, log := range confirmed {
		replica, ok := a.Replica(log.GetReplicaId())
		if !ok || replica.Removed || log.GetIndex() <= replica.Confirmed || log.GetIndex() >= a.index() {
			continue
		}
		changed := *replica
		changed.Confirmed = log.GetIndex()
		a.setReplica(changed)
	}
}

// startedAfter reports whether the replica is known to have started again after the start that boots
// (its count of starts) and bootID describe. Another start with the same count also counts: the count
// is written to disk before it is used, so two starts share it only if the data directory was copied.
// It is false if boots is 0, which means not reported.
func (r *Replica) startedAfter(boots uint64, bootID string) bool {
	return boots != 0 && (boots < r.Boots || boots == r.Boots && bootID != r.BootID)
}

// changeReplica applies change to the record of a replica, and creates the record if there is none.
func (a *applier) changeReplica(id string, change func(*Replica)) error {
	replica, err := a.replicaForUpdate(id)
	if err == nil {
		change(&replica)
		a.setReplica(replica)
	}
	return err
}

// replicaForUpdate returns a copy of a replica's record, or a new record if there is none. It fails for
// a removed replica.
func (a *applier) replicaForUpdate(id string) (Replica, error) {
	if id == "" {
		return Replica{}, fmt.Errorf("%w: no replica id", ErrInvalid)
	}
	replica, ok := a.Replica(id)
	switch {
	case !ok:
		return Replica{ID: id}, nil
	case replica.Removed:
		return Replica{}, fmt.Errorf("%w: %s", ErrReplicaRemoved, unicode15.Quote(id))
	}
	return *replica, nil
}

func (a *applier) setReplica(replica Replica) { a.replicas.set(&replica) }

// setReplicaDemoted handles HoldReplica. It records whether an operator keeps a replica from voting, so
// that the replica is not promoted automatically.
func (a *applier) setReplicaDemoted(command *slimcppb.HoldReplica) Result {
	return Result{Err: a.changeReplica(command.GetReplicaId(), func(r *Replica) { r.Demoted = command.GetHeld() })}
}

// setReplicaFailure handles MarkReplica. It records that a replica has failed or recovered, so that
// every replica can report the event.
func (a *applier) setReplicaFailure(command *slimcppb.MarkReplica) Result {
	return Result{Err: a.changeReplica(command.GetReplicaId(), func(r *Replica) { r.Failure = truncateChangeText(command.GetFailure()) })}
}

// removeReplica bars the id of a replica and ends its sessions, which nothing else would end. Its
// process may still run and have yet to send its nodes to other replicas, so they get the same grace
// period as the nodes of a draining replica (protocol D2).
func (a *applier) removeReplica(command *slimcppb.RemoveReplica) Result {
	id := command.GetReplicaId()
	if a.ReplicaRemoved(id) {
		return Result{}
	}
	replica, err := a.replicaForUpdate(id)
	if err != nil {
		return Result{Err: err}
	}
	a.setReplica(Replica{ID: id, Name: replica.Name, Address: replica.Address, Version: replica.Version, Boots: replica.Boots, Removed: true})
	a.addMembershipKey(command.GetMembershipKey())
	a.endReplicaSessions(id, slimcppb.LossReason_LOSS_REASON_DRAINING, func(string) bool { return true })
	return Result{}
}

// endReplicaSessions ends the node sessions at a replica for whose boot id over returns true. It also
// forgets the sessions with such a boot id that ended earlier.
func (a *applier) endReplicaSessions(replica string, reason slimcppb.LossReason, over func(boot string) bool) {
	var ending []SessionName
	for key := range scanFrom(a.sessions, sessionKey{name: SessionName{ReplicaID: replica}}) {
		if key.name.ReplicaID != replica {
			break
		}
		if over(key.name.BootID) {
			ending = append(ending, key.name)
		}
	}
	for _, name := range ending {
		a.endSession(name, reason)
	}
	a.forgetEndedSessions(replica, over)
}

// finalizeUpgrade activates a newer schema (protocol X5). Its result depends only on the state, not on
// which schemas this binary supports.
func (a *applier) finalizeUpgrade(command *slimcppb.FinalizeUpgrade) Result {
	schema := command.GetSchema()
	if schema <= a.meta.ActiveSchema {
		return Result{}
	}
	var old []string
	able := 0
	for replica := range a.Replicas() {
		switch {
		case replica.Schema == 0: // removed, or not started yet
		case replica.Schema < schema:
			old = append(old, fmt.Sprintf("%s (schema %d)", replica.label(), replica.Schema))
		default:
			able++
		}
	}
	if len(old) > 0 {
		return Result{Err: fmt.Errorf("%w for schema %d: %s", ErrOldSchema, schema, strings.Join(old, ", "))}
	}
	if able == 0 {
		return Result{Err: fmt.Errorf("%w for schema %d: no replica has said which schema it knows", ErrOldSchema, schema)}
	}
	if schema > a.knownSchema {
		// This cannot happen if the state has this replica's true schema: the loop above would have
		// refused the upgrade.
		return Result{Err: schemaError("cluster", schema, a.knownSchema)}
	}
	hadFlowSchema, hadSiblingSchema, hadGuardSchema, hadTransitSchema := a.hasFlowSchema(), a.hasSiblingSchema(), a.hasGuardSchema(), a.hasTransitSchema()
	rememberedSecrets := a.RemembersSecrets()
	a.meta.ActiveSchema = schema
	if a.RemembersSecrets() != rememberedSecrets {
		a.markUnknownSecrets()
	}
	a.lineage = a.extendedLineage(a.commandTime())
	if a.hasFlowSchema() != hadFlowSchema {
		a.graph = a.buildGraph(a.presentGroups())
		a.invalidatePaths()
		a.onNameRulesChanged()
	}
	if a.hasSiblingSchema() != hadSiblingSchema {
		a.bumpTreesRevision() // from this schema on, callers are not routed to instances that have no path back
	}
	if a.hasGuardSchema() != hadGuardSchema {
		a.onGuardSchemaActivated()
	}
	if a.hasTransitSchema() != hadTransitSchema {
		a.onTransitSchemaActivated()
	}
	for group := range a.Groups() {
		a.updateBypass(group)
	}
	a.changes.Fleet = true // The settings that sidecars are sent depend on the schema.
	a.addMembershipKey(command.GetMembershipKey())
	return Result{}
}

func schemaError(what string, needs, known uint32) error {
	return fmt.Errorf("%w: %s needs schema %d, this binary knows %d", ErrSchema, what, needs, known)
}

// label returns the replica's name and id for error messages.
func (r *Replica) label() string {
	if r.Name == "" || r.Name == r.ID {
		return r.ID
	}
	return r.Name + " " + r.ID
}

func (r *Replica) proto() *slimcppb.ReplicaRecord {
	return &slimcppb.ReplicaRecord{
		ReplicaId: r.ID, Fingerprint: r.Fingerprint, Name: r.Name, Address: r.Address,
		Version: r.Version, Schema: r.Schema, BootId: r.BootID, Removed: r.Removed,
		Demoted: r.Demoted, Boots: r.Boots, Confirmed: r.Confirmed, Failure: r.Failure,
		MembershipKey: r.MembershipKey, EncryptionKeys: r.EncryptionKeys, NameAllowed: r.NameAllowed,
	}
}

func replicaFromProto(record *slimcppb.ReplicaRecord) *Replica {
	return &Replica{
		ID: record.GetReplicaId(), Fingerprint: slices.Clone(record.GetFingerprint()),
		Name: record.GetName(), Address: record.GetAddress(), Version: record.GetVersion(),
		Schema: record.GetSchema(), BootID: record.GetBootId(), Removed: record.GetRemoved(),
		Demoted: record.GetDemoted(), Boots: record.GetBoots(), Confirmed: record.GetConfirmed(), Failure: record.GetFailure(),
		MembershipKey: record.GetMembershipKey(), EncryptionKeys: record.GetEncryptionKeys(), NameAllowed: record.GetNameAllowed(),
	}
}
