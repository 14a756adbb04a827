package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func evictCommand(group, node string) *slimcppb.Command {
	return &slimcppb.Command{Payload: &slimcppb.Command_Evict{Evict: &slimcppb.Evict{Group: group, Node: node}}}
}

func readmitCommand(group, node string) *slimcppb.Command {
	return &slimcppb.Command{Payload: &slimcppb.Command_Allow{Allow: &slimcppb.Allow{Group: group, Node: node}}}
}

func lockoutsCommand(lockouts ...*slimcppb.Lockout) *slimcppb.Command {
	return &slimcppb.Command{Payload: &slimcppb.Command_NoteLockouts{NoteLockouts: &slimcppb.NoteLockouts{Lockouts: lockouts}}}
}

func letterSecret(group, letter string) *slimcppb.GroupSecret {
	return &slimcppb.GroupSecret{Group: group, Secret: []byte(strings.Repeat(letter, MinSecretBytes))}
}

func setSecretCommand(group, letter string, keepOld time.Duration) *slimcppb.Command {
	return &slimcppb.Command{Payload: &slimcppb.Command_AddGroup{AddGroup: &slimcppb.AddGroup{
		Secret: letterSecret(group, letter), AnyTopology: true, KeepOldNanos: int64(keepOld),
	}}}
}

// fileWith applies a file that manages a mesh, and has secrets for some groups.
func (h *history) fileWith(auth string, groups ...string) {
	h.t.Helper()
	config := &slimcppb.FleetConfig{RegistrationAuth: auth, Topology: &slimcppb.Topology{Segments: []*slimcppb.Segment{
		{Name: DefaultSegment, Links: []*slimcppb.Adjacency{{Group: "*", Neighbors: []string{"*"}}}},
	}}}
	for _, group := range groups {
		config.Secrets = append(config.Secrets, letterSecret(group, "f"))
	}
	h.must(configCommand(config, ""))
}

// twoSites returns a history in which a/1 and b/1 are linked, and a/1 announces the name.
func twoSites(t *testing.T, schema uint32) (*history, Name) {
	h, name := newHistoryOf(t, schema), Name{C0: "org", C1: "ns", C2: "x", ID: NoInstance}
	h.fileWith(NoAuth)
	h.announce(h.register("a", "1"), name)
	h.register("b", "1")
	h.stand()
	return h, name
}

func (h *history) expectOut(name Name) {
	h.t.Helper()
	h.check()
	h.unlinked("a", "b")
	if got := h.announcers(name); len(got) > 0 {
		h.t.Fatalf("%v still announce the name", got)
	}
	h.refuse(registerCommand(h.sessionName(), "a", "1", ""), ErrEvicted)
}

func (h *history) goldenSites() {
	config := proto.CloneOf(h.view().Fleet())
	config.RegistrationAuth, config.Secrets = SharedSecret, []*slimcppb.GroupSecret{letterSecret("from-file", "f")}
	config.Secrets[0].Old = letterSecret("from-file", "o")
	set := configCommand(config, "cp-1")
	rendered, _ := NewRenderedSegments(config.GetTopology().GetSegmentsTemplate(), h.view().TemplateGroups(), h.view().Rendered().GetSegments())
	set.Schema, set.GetSetFleetConfig().Rendered = siblingSchema, rendered
	h.must(set)
	h.must(setSecretCommand("a", "n", time.Hour))
	register := registerCommand(h.sessionName(), "a", "proven", "")
	register.GetRegisterNode().TokenHash, register.GetRegisterNode().Credential = []byte("proven"), SharedSecret+":01234567"
	h.must(register)
	h.must(evictCommand("a", "stolen"))
	h.must(evictCommand("b", ""))
	h.must(readmitCommand("b", ""))
	h.must(lockoutsCommand(&slimcppb.Lockout{NodeId: "a/stolen", Group: "a", Address: "192.0.2.1:9", Code: "evicted", Reason: "is evicted"}))
}

func TestEvictedNodeOrGroupStaysOutUntilAllowed(t *testing.T) {
	for _, node := range []string{"1", ""} {
		h, name := twoSites(t, SchemaVersion)
		h.must(evictCommand("a", node))
		h.expectOut(name)
		h.fileWith(SharedSecret, "a", "b")
		h.fileWith(NoAuth)
		h.reopen()
		h.expectOut(name)
		if got := h.view().Evicted("a", "2"); got != (node == "") {
			t.Errorf("after the eviction of a/%s, a/2 is evicted: %t", node, got)
		}
		h.must(readmitCommand("a", node))
		h.reopen()
		if got := h.view().EvictionCount("a"); (got == 1) != (node == "") {
			t.Errorf("after the eviction of a/%s, the group has been evicted %d times", node, got)
		}
		h.register("a", "1")
		h.between("a", "b")
	}
}

func TestEvictionNeedsANameAndSchema6(t *testing.T) {
	h, _ := twoSites(t, SchemaVersion)
	h.refuse(evictCommand("", ""), ErrInvalid)
	h.refuse(evictCommand("*", ""), ErrInvalid)

	h, _ = twoSites(t, flowSchema)
	h.refuse(evictCommand("a", ""), ErrInactiveSchema)
	h.refuse(lockoutsCommand(), ErrInactiveSchema)
	h.fileWith(SharedSecret, "a", "b")
	h.refuse(setSecretCommand("a", "n", 0), ErrConfigManaged)
	h.fileWith(SharedSecret, "b")
	h.between("a", "b") // An older replica would keep the link.
}

func TestGroupWithoutItsLastSecretIsEvictedUntilItGetsAnother(t *testing.T) {
	h, name := twoSites(t, SchemaVersion)
	h.fileWith(SharedSecret, "a", "b")
	h.fileWith(SharedSecret, "b")
	h.expectOut(name)
	h.must(setSecretCommand("a", "n", 0))
	h.must(setSecretCommand("b", "n", 0))
	h.fileWith(SharedSecret) // The commands' secrets are left.
	if h.view().Evicted("a", "1") || h.view().Evicted("b", "1") {
		t.Error("a group with a secret is evicted")
	}
}

func TestChangeOfRegistrationAuthEvictsNobody(t *testing.T) {
	h, _ := twoSites(t, SchemaVersion)
	h.fileWith(SharedSecret, "a", "c")
	h.fileWith(SharedSecret, "a") // c is out, while nodes need secrets.
	for _, auth := range []string{SPIREAuth, NoAuth, SharedSecret} {
		h.fileWith(auth)
		h.between("a", "b")
		if evictions := slices.Collect(h.view().Evictions()); len(evictions) > 0 {
			t.Errorf("under %s: %v", auth, evictions)
		}
	}
}

func TestRestoreUndoesNoEvictionAndMakesNone(t *testing.T) {
	for _, evict := range []func(*history){
		func(h *history) { h.must(evictCommand("a", "1")) },
		func(h *history) { h.fileWith(SharedSecret, "b") },
	} {
		h, name := twoSites(t, SchemaVersion)
		h.fileWith(SharedSecret, "a", "b")
		h.must(evictCommand("b", "2"))
		file := snapshotBytes(t, h.store)
		h.must(readmitCommand("b", "2"))
		h.must(setSecretCommand("c", "n", 0))
		evict(h)
		h.restore(file)
		h.must(configCommand(h.view().Fleet(), "")) // as "topology show" and "topology apply" do
		h.expectOut(name)
		if h.view().Evicted("b", "2") || h.view().Evicted("c", "1") {
			t.Error("the restore has evicted somebody")
		}
	}
}

func TestOldSecretIsKeptOnRequest(t *testing.T) {
	h, _ := twoSites(t, SchemaVersion)
	h.fileWith(SharedSecret, "a")
	for _, step := range []struct {
		letter  string
		keepOld time.Duration
		old     string
	}{{"n", time.Hour, "f"}, {"n", 2 * time.Hour, "f"}, {"m", time.Hour, "n"}, {"m", 0, ""}, {"m", time.Hour, ""}} {
		h.must(setSecretCommand("a", step.letter, step.keepOld))
		h.reopen()
		secret, _ := h.view().Secret("a")
		if string(secret.Old.GetSecret()) != strings.Repeat(step.old, MinSecretBytes) ||
			step.old != "" && secret.Old.GetUntilUnixNanos() != h.view().Clock().Add(step.keepOld).UnixNano() {
			t.Errorf("after %v the old secret is %v", step, secret.Old)
		}
	}
}

func TestRedactedSnapshotHasNoOldSecretAndNoFingerprint(t *testing.T) {
	var redacted bytes.Buffer
	store := goldenHistory(t).store
	if err := store.Capture().Redacted().Write(&redacted); err != nil {
		t.Fatal(err)
	}
	for _, secret := range []string{"oooooooo", "nnnnnnnn", "01234567"} {
		if !bytes.Contains(snapshotBytes(t, store), []byte(secret)) || bytes.Contains(redacted.Bytes(), []byte(secret)) {
			t.Errorf("%s is not in the state, or in the redacted snapshot", secret)
		}
	}
	if _, err := ReadSnapshot(&redacted); err != nil {
		t.Error(err)
	}
}

func TestLockoutsAreBoundedAndUnauthenticatedOnesAreDroppedFirst(t *testing.T) {
	h, _ := twoSites(t, SchemaVersion)
	h.must(lockoutsCommand(&slimcppb.Lockout{NodeId: "a/1", Index: h.view().Index()}))
	for i := range 2 * maxLockouts {
		h.must(lockoutsCommand(&slimcppb.Lockout{NodeId: fmt.Sprint("stranger/", i)}))
	}
	h.reopen()
	if list := h.view().Lockouts(h.clock); len(list) != maxLockouts || list.Of("a/1", "") == nil {
		t.Errorf("%d lockouts, the first is %v", len(list), list[0])
	}
	if list := h.view().Lockouts(h.clock.Add(lockoutRetention + time.Second)); len(list) > 0 {
		t.Errorf("%d lockouts after a day", len(list))
	}
}

func TestFullListKeepsTheLockoutsOfKnownNodes(t *testing.T) {
	h, _ := twoSites(t, SchemaVersion)
	var list Lockouts
	for i := range maxLockouts - 1 {
		h.register("a", fmt.Sprint("n", i))
		list = append(list, &slimcppb.Lockout{NodeId: fmt.Sprint("a/n", i)})
	}
	list = append(list, &slimcppb.Lockout{NodeId: "b/1"})
	for _, id := range []string{"stranger/1", "b/1"} {
		if after := h.view().WithLockout(list, &slimcppb.Lockout{NodeId: id}); len(after) != maxLockouts || after[0] != list[0] {
			t.Errorf("a lockout of %s displaces the oldest one", id)
		}
	}
}

func TestLockoutSaysFromSchema13OnThatItsNodeRetries(t *testing.T) {
	for schema, want := range map[uint32]bool{retriesSchema - 1: false, retriesSchema: true} {
		h, _ := twoSites(t, schema)
		h.must(lockoutsCommand(&slimcppb.Lockout{NodeId: "c/1", Retries: true}))
		lockout := h.view().Lockouts(h.clock).Of("c/1", "")
		equal(t, "retries", IsRetrying(lockout, h.clock), want)
		equal(t, "retries without a renewal", IsRetrying(lockout, h.clock.Add(2*LockoutRenewal)), false)
	}
}

func TestLockoutEndsWhenItsNodeRegisters(t *testing.T) {
	h, _ := twoSites(t, SchemaVersion)
	ofNode := &slimcppb.Lockout{NodeId: "c/1", Index: h.view().Index()}
	other := &slimcppb.Lockout{Address: "192.0.2.10:1"}
	h.must(lockoutsCommand(ofNode, ofNode, &slimcppb.Lockout{Address: "192.0.2.1:1"}, &slimcppb.Lockout{Address: "192.0.2.1:2"}, other))
	if list := h.view().Lockouts(h.clock); len(list) != 3 {
		t.Errorf("want one for the node and one for each host: %v", list)
	}
	register := registerCommand(h.sessionName(), "c", "1", "")
	register.GetRegisterNode().PeerAddress = "192.0.2.1:3"
	h.must(register)
	h.must(lockoutsCommand(ofNode)) // It was on its way.
	if list := h.view().Lockouts(h.clock); len(list) != 1 || list[0].GetAddress() != other.GetAddress() {
		t.Errorf("left are %v", list)
	}
}

func TestImportedSecretEndsAnEvictionForLackOfOne(t *testing.T) {
	h, database := newHistoryOf(t, SchemaVersion), testImport()
	group := database.GetSecrets()[0].GetGroup()
	h.requireSecret(group)
	h.requireSecret("another")
	before := h.view().Evicted(group, "1")
	if h.must(importCommand(database)); !before || h.view().Evicted(group, "1") {
		t.Errorf("evicted before the import: %t; after it: %t", before, h.view().Evicted(group, "1"))
	}
}

func TestEndedOldSecretIsNotRevived(t *testing.T) {
	h, _ := twoSites(t, SchemaVersion)
	h.fileWith(SharedSecret, "a")
	h.must(setSecretCommand("a", "n", time.Hour))
	h.clock = h.clock.Add(time.Hour)
	h.must(setSecretCommand("a", "n", time.Hour)) // A pipeline runs again.
	if secret, _ := h.view().Secret("a"); secret.Old != nil {
		t.Errorf("the old secret is valid again: %v", secret.Old)
	}
}

// The guide removes a site by "group evict" and "group remove". Its name may later be allowed for another.
func TestRestoreGivesAnEvictedGroupNoSecretBack(t *testing.T) {
	for _, evicted := range []bool{true, false} {
		for _, form := range []func(*Snapshot) *Snapshot{(*Snapshot).Backup, (*Snapshot).Redacted} {
			h, _ := twoSites(t, SchemaVersion)
			h.fileWith(SharedSecret, "a", "b")
			h.must(setSecretCommand("a", "n", 0))
			var file bytes.Buffer
			if err := form(h.store.Capture()).Write(&file); err != nil {
				t.Fatal(err)
			}
			if evicted {
				h.must(evictCommand("a", ""))
			}
			h.must(evictCommand("b", ""))
			h.must(&slimcppb.Command{Payload: &slimcppb.Command_RemoveGroup{RemoveGroup: &slimcppb.RemoveGroup{Group: "a", AnyTopology: true}}})
			view, err := h.restoredFrom(file.Bytes(), nil)
			if err != nil {
				t.Errorf("evicted: %t: %v", evicted, err)
			} else if groups := view.SecretGroups(); !slices.Equal(groups, []string{"b"}) || !view.Evicted("a", "1") {
				t.Errorf("evicted: %t: these have a secret: %v", evicted, groups)
			}
		}
	}
}

func TestEvictedNodeLeavesNoRecordEvenIfDrained(t *testing.T) {
	h, _ := twoSites(t, SchemaVersion)
	h.must(drainCommand("a/1", true))
	h.must(evictCommand("a", "1"))
	h.must(leftCommand("a/1"))
	if node, stays := h.view().Node("a/1"); stays {
		t.Errorf("the record stays: %+v", node)
	}
}

func TestNewSecretEndsNoEvictionByCommand(t *testing.T) {
	h, name := twoSites(t, SchemaVersion)
	h.fileWith(SharedSecret, "a", "b")
	h.must(evictCommand("a", ""))
	h.fileWith(SharedSecret, "b")
	secretSetters["file"](h, letterSecret("a", "n"))
	h.expectOut(name)
}

func TestRestoreOnANewClusterHasTheEvictionsOfBoth(t *testing.T) {
	lost, _ := twoSites(t, SchemaVersion)
	lost.fileWith(SharedSecret, "a", "b")
	lost.must(evictCommand("a", "1"))
	file := crafted(t, lost.view(), func(s *tables) { s.meta.ClusterID = "lost-cluster" })
	h := newHistoryOf(t, SchemaVersion)
	h.must(evictCommand("b", "2"))
	_, rewritten := h.rewrite(file, RestoreOptions{Now: h.clock, Force: true})
	if err := h.store.Restore(bytes.NewReader(rewritten)); err != nil {
		t.Fatal(err)
	}
	view := h.view()
	if !view.Evicted("a", "1") || !view.Evicted("b", "2") {
		t.Errorf("the evictions are %v", slices.Collect(view.Evictions()))
	}
	if groups := view.SecretGroups(); !slices.Equal(groups, []string{"a", "b"}) {
		t.Errorf("no group is evicted, and these have a secret: %v", groups)
	}
}

func TestLockoutRightAfterARegistrationIsKept(t *testing.T) {
	h := newHistoryOf(t, SchemaVersion)
	h.register("a", "1")
	h.must(lockoutsCommand(&slimcppb.Lockout{NodeId: "a/1", Index: h.view().Index()}))
	equal(t, "lockouts", len(h.view().Lockouts(h.clock)), 1)
}
