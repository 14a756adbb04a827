package keyring_test

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/cluster/keyring"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// site is a cluster whose secrets change as a replica would change them. A secret is named by a word.
type site struct {
	t        *testing.T
	store    *fsm.Store
	keyNames []string
	now      time.Time
	codes    int
}

func newSite(t *testing.T, schema uint32, keyNames ...string) *site {
	s := &site{t: t, store: fsm.New(), keyNames: keyNames, now: time.Unix(1_700_000_000, 0)}
	s.must(s.propose(&slimcppb.Command{Payload: &slimcppb.Command_InitCluster{
		InitCluster: &slimcppb.InitCluster{ClusterId: "c", ActiveSchema: schema},
	}}))
	s.must(s.propose(&slimcppb.Command{Payload: &slimcppb.Command_RecordReplica{
		RecordReplica: &slimcppb.RecordReplica{ReplicaId: "self", BootId: "boot", Schema: fsm.SchemaVersion},
	}}))
	s.must(s.applyFile(nil))
	return s
}

func (s *site) keys() keyring.Keyring { return ring(s.keyNames...) }

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) propose(command *slimcppb.Command) error {
	view := s.store.View()
	command.Generation, command.Term, command.TimeUnixNanos = view.Generation(), 1, s.now.UnixNano()
	return s.store.Apply(view.Index()+1, 1, &slimcppb.Entry{Commands: []*slimcppb.Command{command}})[0].Err
}

func valueOf(word string) []byte { return []byte(secret + word) }

// applyFile applies a file with the secrets of groups, each "NEW" or "NEW OLD".
func (s *site) applyFile(secrets map[string]string) error {
	config := &slimcppb.FleetConfig{RegistrationAuth: fsm.SharedSecret}
	for _, group := range slices.Sorted(maps.Keys(secrets)) {
		var entry *slimcppb.GroupSecret
		for _, word := range slices.Backward(strings.Split(secrets[group], " ")) {
			if entry = (&slimcppb.GroupSecret{Group: group, Keep: word == "keep", Old: entry}); !entry.GetKeep() {
				entry.Secret = valueOf(word)
			}
		}
		config.Secrets = append(config.Secrets, entry)
	}
	return s.applyConfig(config)
}

func (s *site) applyConfig(plain *slimcppb.FleetConfig) error {
	config, err := s.keys().EncryptFleet(s.store.View(), plain)
	if err != nil {
		return err
	}
	return s.propose(&slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{Config: config}}})
}

func (s *site) encrypt(group, word string) *slimcppb.GroupSecret {
	stored, err := s.keys().Encrypt(s.store.View(), group, valueOf(word))
	s.must(err)
	return stored
}

func (s *site) add(group, word string, keepOld time.Duration, force bool) error {
	add := &slimcppb.AddGroup{Secret: s.encrypt(group, word), KeepOldNanos: int64(keepOld), MayRevive: force}
	return s.propose(&slimcppb.Command{Payload: &slimcppb.Command_AddGroup{AddGroup: add}})
}

func (s *site) remove(group string) error {
	return s.propose(&slimcppb.Command{Payload: &slimcppb.Command_RemoveGroup{RemoveGroup: &slimcppb.RemoveGroup{Group: group}}})
}

func (s *site) join(group, word string) error {
	s.codes++
	hash := sha256.Sum256(fmt.Append(nil, s.codes))
	invite := &slimcppb.Invite{Group: group, CodeHash: hash[:], LifeNanos: int64(time.Hour), Replace: true}
	if err := s.propose(&slimcppb.Command{Payload: &slimcppb.Command_Invite{Invite: invite}}); err != nil {
		return err
	}
	redeem := &slimcppb.Redeem{CodeHash: hash[:], Secret: s.encrypt(group, word)}
	return s.propose(&slimcppb.Command{Payload: &slimcppb.Command_Redeem{Redeem: redeem}})
}

// rotate does what the leader does each second.
func (s *site) rotate() {
	if command := s.keys().Rotation(s.store.View()); command != nil {
		s.must(s.propose(command))
	}
}

func (s *site) finalize() {
	s.must(s.propose(&slimcppb.Command{Payload: &slimcppb.Command_FinalizeUpgrade{
		FinalizeUpgrade: &slimcppb.FinalizeUpgrade{Schema: fsm.SchemaVersion},
	}}))
}

func (s *site) save() []byte {
	var file bytes.Buffer
	s.must(s.store.View().Snapshot().Backup().Write(&file))
	return file.Bytes()
}

func (s *site) restore(file []byte) error {
	var merged bytes.Buffer
	options := fsm.RestoreOptions{Now: s.now, Force: true, Secrets: s.keys().Import}
	if _, err := fsm.RewriteSnapshot(&merged, bytes.NewReader(file), s.store.View(), options); err != nil {
		return err
	}
	s.must(s.store.Restore(&merged))
	return nil
}

// valid returns the words of a group's valid secrets, the newest first. It ignores registration_auth.
func (s *site) valid(group string) (words []string) {
	stored, ok := s.store.View().Secret(group)
	if !ok {
		return nil
	}
	secrets := []*slimcppb.GroupSecret{stored.Proto()}
	if keyring.HasValidOld(stored.Proto(), s.now) {
		secrets = append(secrets, stored.Old)
	}
	for _, each := range secrets {
		value, err := s.keys().Decrypt(each)
		s.must(err)
		words = append(words, strings.TrimPrefix(string(value), secret))
	}
	return words
}

func (s *site) want(group string, words ...string) {
	s.t.Helper()
	if got := s.valid(group); !slices.Equal(got, words) {
		s.t.Fatalf("group %s has the secrets %q, want %q", group, got, words)
	}
}

func (s *site) refuse(err, want error) {
	s.t.Helper()
	if !errors.Is(err, want) {
		s.t.Fatalf("got %v, want %v", err, want)
	}
}

// setters give the group "a" a secret in each way.
var setters = map[string]func(s *site, word string) error{
	"file":       func(s *site, word string) error { return s.applyFile(map[string]string{"a": word}) },
	"command":    func(s *site, word string) error { return s.add("a", word, 0, false) },
	"invitation": func(s *site, word string) error { return s.join("a", word) },
}

func TestAChangeTakesEffectWhateverHasSetTheSecret(t *testing.T) {
	for first, setFirst := range setters {
		for second, setSecond := range setters {
			t.Run(first+", then "+second, func(t *testing.T) {
				s := newSite(t, fsm.SchemaVersion, "one")
				s.must(setFirst(s, "1"))
				s.must(setSecond(s, "2"))
				s.want("a", "2")
				s.must(s.applyFile(map[string]string{"a": "3 keep"}))
				s.must(s.applyFile(map[string]string{"a": "3 keep"}))
				s.want("a", "3", "2")
				s.must(s.applyFile(nil))
				s.want("a")
			})
		}
	}
}

func TestAFileThatIsUnchangedLeavesACommandsSecretAlone(t *testing.T) {
	s := newSite(t, fsm.SchemaVersion, "one")
	s.must(s.applyFile(map[string]string{"a": "1"}))
	s.must(s.add("a", "2", 0, false))
	for _, file := range []map[string]string{{"a": "1", "b": "b"}, {"a": "keep"}, nil} {
		s.must(s.applyFile(file))
		s.want("a", "2")
	}
}

func TestAnEndedSecretIsRecognisedInEveryForm(t *testing.T) {
	s := newSite(t, fsm.OldestServedSchema, "one")
	s.must(s.applyFile(map[string]string{"a": "1"}))
	s.finalize()
	s.rotate()
	s.must(s.remove("a"))
	s.keyNames = []string{"two"}
	for _, file := range []map[string]string{{"a": "1"}, {"a": "1\r\n"}, {"a": "2 1"}, {"renamed": "1"}} {
		s.refuse(s.applyFile(file), fsm.ErrSecretEnded)
	}
	s.refuse(s.add("a", "1", 0, false), fsm.ErrSecretEnded)
	s.refuse(s.join("a", "1"), fsm.ErrInvitation)
	s.must(s.add("a", "1", 0, true))
	s.must(s.applyFile(map[string]string{"a": "1"}))
	s.want("a", "1")
}

func TestASecretThatAnotherGroupStillHasServesANewGroup(t *testing.T) {
	s := newSite(t, fsm.SchemaVersion)
	s.must(s.applyFile(map[string]string{"a": "1", "b": "1"}))
	s.must(s.remove("a"))
	s.must(s.applyFile(map[string]string{"b": "1", "c": "1"}))
	s.refuse(s.applyFile(map[string]string{"a": "1", "b": "1"}), fsm.ErrSecretEnded)
}

func TestAPauseOfAuthenticationEndsNoSecret(t *testing.T) {
	s := newSite(t, fsm.SchemaVersion, "one")
	s.must(s.applyFile(map[string]string{"a": "1", "b": "2"}))
	s.must(s.applyConfig(&slimcppb.FleetConfig{RegistrationAuth: fsm.NoAuth}))
	s.must(s.applyFile(map[string]string{"a": "1", "b": "3"}))
	s.want("a", "1")
	s.refuse(s.applyFile(map[string]string{"a": "1", "b": "2"}), fsm.ErrSecretEnded)
}

func TestBeforeFinalizingAFileIsRefusedWhereItCouldDoHarm(t *testing.T) {
	s := newSite(t, fsm.OldestServedSchema, "one")
	s.must(s.applyFile(map[string]string{"removed": "r"}))
	s.must(s.remove("removed"))
	s.refuse(s.applyFile(map[string]string{"removed": "r"}), fsm.ErrSecretEnded)
	s.must(s.join("a", "1"))
	s.must(s.applyFile(map[string]string{"a": "1"}))
	s.refuse(s.applyFile(map[string]string{"a": "2"}), fsm.ErrInactiveSchema)
	s.must(s.store.Restore(bytes.NewReader(s.save()))) // It has nothing that the older schema lacks.

	s.finalize()
	s.want("a", "1")
	s.refuse(s.applyFile(map[string]string{"a": "1", "removed": "r"}), fsm.ErrSecretEnded)
	s.must(s.applyFile(map[string]string{"a": "2"}))
	s.want("a", "2")
}

func TestASecondRestoreIntoARebuiltClusterRevivesNothing(t *testing.T) {
	lost := newSite(t, fsm.OldestServedSchema, "one")
	lost.must(lost.add("a", "stolen", 0, false))
	s := &site{t: t, store: fsm.New(), keyNames: []string{"two", "one"}, now: lost.now}
	s.must(s.propose(&slimcppb.Command{Payload: &slimcppb.Command_InitCluster{
		InitCluster: &slimcppb.InitCluster{ClusterId: "rebuilt", ActiveSchema: fsm.SchemaVersion},
	}}))
	s.must(s.restore(lost.save()))
	s.want("a", "stolen")
	s.must(s.add("a", "new", 0, false))
	s.must(s.restore(lost.save()))
	s.want("a", "new")
}

// walk makes random changes, and judges them only by which secrets are valid.
type walk struct {
	*site
	random    *rand.Rand
	words     map[string][]string // of each group, all that were ever given
	files     []map[string]string
	snapshots [][]byte
	ended     map[string]bool
}

var walkGroups = []string{"a", "b"}

// word returns a secret that the group has been given before, or a new one.
func (w *walk) word(group string) (word string, isNew bool) {
	if known := w.words[group]; len(known) > 0 && w.random.IntN(2) == 0 {
		return known[w.random.IntN(len(known))], false
	}
	word = fmt.Sprint(group, len(w.words[group]))
	w.words[group] = append(w.words[group], word)
	return word, true
}

// step makes one change. ends is false for one that may take a secret away without ending it.
func (w *walk) step() (what string, ends bool, err error) {
	group := walkGroups[w.random.IntN(len(walkGroups))]
	word, isNew := w.word(group)
	set := func(how string, err error) (string, bool, error) {
		view := w.store.View()
		switch valid := w.valid(group); {
		case err == nil && (isNew || how != "file") && (len(valid) == 0 || valid[0] != word):
			w.t.Fatalf("the %s with %s is accepted, and the group has %q", how, word, valid)
		case err != nil && isNew && view.Fleet().GetRegistrationAuth() == fsm.SharedSecret:
			w.t.Fatalf("the %s with the new secret %s is refused: %v", how, word, err)
		}
		return how + " " + word, true, err
	}
	switch w.random.IntN(12) {
	case 0, 1:
		file := map[string]string{group: word + []string{"", " keep"}[w.random.IntN(2)]}
		w.files = append(w.files, file)
		if eviction, _ := w.store.View().Eviction(group, ""); eviction.UntilSecret && !w.store.View().HasEndedSecrets(group) {
			isNew = false // The cluster cannot know that.
		}
		return set("file", w.applyFile(file))
	case 2:
		file := w.files[w.random.IntN(len(w.files))]
		return fmt.Sprint("earlier file ", file), true, w.applyFile(file)
	case 3:
		return set("command", w.add(group, word, time.Duration(w.random.IntN(2))*time.Hour, false))
	case 4:
		return set("invitation", w.join(group, word))
	case 5:
		return "remove " + group, true, w.remove(group)
	case 6:
		w.now = w.now.Add(2 * time.Hour)
		return "two hours", true, nil
	case 7:
		w.keyNames = append([]string{fmt.Sprint("key", len(w.keyNames))}, w.keyNames...)
		w.rotate()
		return "new key", true, nil
	case 8:
		return "no authentication", false, w.applyConfig(&slimcppb.FleetConfig{RegistrationAuth: fsm.NoAuth})
	case 9:
		if err = w.add(group, word, 0, true); err == nil {
			delete(w.ended, word)
		}
		return set("forced command", err)
	}
	at := w.random.IntN(len(w.snapshots))
	return fmt.Sprint("restore ", at), false, w.restore(w.snapshots[at])
}

func (w *walk) allValid() []string { return slices.Concat(w.valid("a"), w.valid("b")) }

func TestAnEndedSecretStaysEnded(t *testing.T) {
	for seed := range uint64(200) {
		w := &walk{
			site: newSite(t, fsm.OldestServedSchema, [][]string{nil, {"first"}}[seed%2]...), random: rand.New(rand.NewPCG(seed, 0)),
			words: map[string][]string{"a": {"a0"}, "b": {"b0"}}, files: []map[string]string{{"a": "a0"}}, ended: map[string]bool{},
		}
		w.must(cmp.Or(w.applyFile(w.files[0]), w.add("b", "b0", 0, false)))
		w.snapshots = append(w.snapshots, w.save())
		w.finalize()
		w.rotate()
		var steps []string
		for range 40 {
			before := w.allValid()
			what, ends, err := w.step()
			steps = append(steps, fmt.Sprintf("%s: %v, valid are %q", what, err, w.allValid()))
			after := w.allValid()
			if slices.ContainsFunc(after, func(word string) bool { return w.ended[word] }) || err != nil && !slices.Equal(before, after) {
				t.Fatalf("seed %d: an ended secret is back, or a refusal has changed one:\n%s", seed, strings.Join(steps, "\n"))
			}
			for _, word := range before {
				w.ended[word] = ends && !slices.Contains(after, word)
			}
			w.snapshots = append(w.snapshots, w.save())
		}
	}
}
