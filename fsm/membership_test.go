package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func testKey(n byte) []byte { return bytes.Repeat([]byte{n}, MembershipKeyBytes) }

func rotatingRemoval(id string, key byte) *slimcppb.Command {
	command := removeReplicaCommand(id)
	command.GetRemoveReplica().MembershipKey = testKey(key)
	return command
}

func allowCommand(name string) *slimcppb.Command {
	return &slimcppb.Command{Payload: &slimcppb.Command_AllowReplica{AllowReplica: &slimcppb.AllowReplica{Name: name}}}
}

func TestMembershipKeysBeginWithTheUpgrade(t *testing.T) {
	h := newHistoryOf(t, 2)
	record := recordCommand("cp-1", SchemaVersion)
	record.GetRecordReplica().EncryptionKeys = []string{"k"}
	h.must(record)
	h.must(rotatingRemoval("old-1", 1))
	if replica, _ := h.view().Replica("cp-1"); len(h.view().MembershipKeys())+len(replica.EncryptionKeys) > 0 || h.view().NameDenied("old") {
		t.Fatal("the state has what an older replica would not have")
	}
	finalize := finalizeCommand(SchemaVersion)
	finalize.GetFinalizeUpgrade().MembershipKey = testKey(2)
	h.must(finalize)
	if keys := h.view().MembershipKeys(); len(keys) != 1 || !bytes.Equal(keys[0].GetValue(), testKey(2)) {
		t.Errorf("the keys are %v", keys)
	}
}

func TestMembershipKeysAreBounded(t *testing.T) {
	h := newHistoryOf(t, SchemaVersion)
	for i := range maxMembershipKeys {
		h.must(rotatingRemoval(fmt.Sprint("old-", i), 1))
	}
	h.apply(rotatingRemoval("x-1", 2), rotatingRemoval("y-1", 3))
	h.check()
	if keys := h.view().MembershipKeys(); len(keys) != maxMembershipKeys || !bytes.Equal(keys[len(keys)-1].GetValue(), testKey(3)) {
		t.Errorf("%d keys, the last is %v", len(keys), keys[len(keys)-1])
	}
}

func TestMembershipKeysStayInTheCluster(t *testing.T) {
	h := newHistoryOf(t, SchemaVersion)
	h.must(rotatingRemoval("old-1", 0xaa))
	backup := written(t, h.view().Snapshot().Backup())
	if bytes.Contains(backup, testKey(0xaa)) {
		t.Error("a backup has a key")
	}
	h.must(rotatingRemoval("old-2", 0xbb))
	if view, err := h.restoredFrom(backup, nil); err != nil || len(view.MembershipKeys()) != 2 {
		t.Errorf("a restore does not keep the keys: %v", err)
	}
}

func TestMembershipOfARemovedName(t *testing.T) {
	h := newHistoryOf(t, SchemaVersion)
	h.must(recordCommand("cp-2-aaaaaaaa", SchemaVersion))
	if err := h.apply(allowCommand("cp-2"))[0].Err; !errors.Is(err, ErrInvalid) {
		t.Errorf("the name of a member: %v", err)
	}
	for _, id := range []string{"cp-2-aaaaaaaa", "cp-2-bbbbbbbb"} {
		h.must(removeReplicaCommand(id))
		if !h.view().NameDenied("CP-2") || h.view().NameDenied("cp") {
			t.Errorf("after the removal of %s the wrong names are denied", id)
		}
		if h.must(allowCommand("cp-2")); h.view().NameDenied("cp-2") {
			t.Error("the name is still denied")
		}
	}
}
