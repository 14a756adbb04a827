package ensemble_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/server/backup/bucket"
	"github.com/slim-cp/slim-cp/test/rig/s3stub"
)

const backups = "s3://backups/prod"

// formUploading forms a cluster without a topology that uploads five times a second.
func formUploading(t *testing.T) (*ensemble, *s3stub.Storage) {
	storage := s3stub.New(t)
	storage.Start()
	storage.SetEnvironment(t)
	with := siteSettings("{registration_auth: {type: shared_secret}}")
	with.keepsLog, with.setsEnvironment = true, true
	with.snapshots = fmt.Sprintf("{interval: 200ms, s3: {url: %q, endpoint: %q, access_key_id: %s, secret_access_key: %s}}",
		backups, storage.URL, s3stub.KeyID, s3stub.Secret)
	return formWith(t, with), storage
}

func (e *ensemble) addLinkedSites() {
	for group, secret := range map[string]string{"hub": hubSecret, "berlin": newSecret} {
		e.operate("b", "group", "add", group, secret)
		e.prove(group, "n", secret)
	}
	e.operate("b", "link", "add", "hub", "berlin")
	e.shows("snapshot inspect "+backups, "nodes: 2, links: 1", "secrets: 2")
}

func (e *ensemble) wantRefusal(line string, texts ...string) {
	e.t.Helper()
	_, stderr, code := e.try("b", strings.Fields(line)...)
	for _, text := range texts {
		if code != exit.Failed || !strings.Contains(strings.Join(strings.Fields(stderr), " "), text) {
			e.t.Errorf("%s exits with %d, and lacks %q: %s", line, code, text, stderr)
		}
	}
}

func TestARestoreOfTheWrongFileIsRefusedAndAForcedOneCanBeUndone(t *testing.T) {
	e, _ := formUploading(t)
	empty := filepath.Join(t.TempDir(), "empty.snapshot")
	e.operate("b", "snapshot", "save", empty)
	e.addLinkedSites()
	for _, flags := range []string{"", "--dry-run"} {
		e.wantRefusal("snapshot restore "+empty+" "+flags, "berlin↔hub", "--force")
	}
	e.says([]string{"snapshot", "restore", "--dry-run", "--force", empty}, "parts groups that have a path", "Nothing was changed", "!To undo")
	for _, place := range []string{"file", "url"} {
		e.operate("b", "segment", "add", "made-just-before-"+place)
		var answer struct{ Replaced map[string]string }
		printed := e.operate(e.followers()[0].name, "snapshot", "restore", empty, "--force", "-o", "json")
		if err := json.Unmarshal([]byte(printed), &answer); err != nil {
			t.Fatal(err)
		}
		if e.shows("snapshot inspect "+backups, "links: 0"); answer.Replaced["replica"] != e.leader().name {
			t.Errorf("the answer is %v", answer)
		}
		e.shows("snapshot inspect "+answer.Replaced[place], "links: 1", "secrets: 2")
		e.says([]string{"snapshot", "restore", "--force", answer.Replaced[place]},
			"secrets: 2", "To undo this, restore", "once it is uploaded", "!takes")
		e.shows("segment list", "made-just-before-"+place)
	}
	e.shows("snapshot list "+backups, "before a restore", "newest")
}

func TestTheNewestObjectNeedsForceToCutOffAConnectedGroup(t *testing.T) {
	e, storage := formUploading(t)
	var empty strings.Builder
	info, err := e.leader().SaveSnapshot(t.Context(), &empty)
	if err != nil {
		t.Fatal(err)
	}
	e.addLinkedSites()
	e.says([]string{"snapshot", "restore", "--dry-run", backups}, "Would replace the state by "+backups+"/", "!takes")

	const stale = "s3://backups/stale"
	object := bucket.ObjectURL(stale, []byte(empty.String()), info, bucket.Origin{At: time.Now()})
	storage.Store(object, []byte(empty.String()), time.Now())
	for _, flags := range []string{"", "--dry-run"} {
		e.wantRefusal("snapshot restore "+stale+" "+flags, "berlin↔hub", "--force")
	}

	info.ClusterID = "rebuilt"
	other := bucket.ObjectURL(stale, []byte("damaged"), info, bucket.Origin{At: time.Now()})
	storage.Store(other, []byte("otherwise"), time.Now())
	e.wantRefusal("snapshot restore --force "+stale, "it has 2 clusters", object, "secrets: 0", other, "the object is damaged")
	e.wantRefusal("snapshot inspect "+stale+"/rebuilt", "the newest snapshot", "the object is damaged")
	e.wantRefusal("snapshot inspect s3://backups/none", "no replica has uploaded")
	if generation := e.view().Generation(); generation != 1 {
		t.Fatalf("a refused restore has made generation %d", generation)
	}
	e.says([]string{"snapshot", "restore", "--force", stale + "/" + e.view().ClusterID()}, "Restored "+object, "links: 0", "secrets: 2")
}

func TestTheStatusHasTheReasonOfAFailedUploadButNoKey(t *testing.T) {
	e, storage := formUploading(t)
	e.shows("cluster status", "last upload to "+backups+": ", "!none since", "!cannot upload")
	storage.Override(func(w http.ResponseWriter, r *http.Request) {
		s3stub.Refuse(w, http.StatusForbidden, "AccessDenied", "\x1b[2Jnot with "+s3stub.Secret+" and "+r.Header.Get("Authorization"))
	})
	e.shows("cluster status", "a cannot upload snapshots: AccessDenied", "b cannot upload", "c cannot upload", "!\x1b")
	e.operate("b", "segment", "add", "changes-go-on")
	shown := e.operate("b", "cluster", "status", "-o", "json") + e.logged.String()
	hasKey := strings.Contains(shown, s3stub.Secret) || strings.Contains(shown, s3stub.KeyID)
	if hasKey || !strings.Contains(shown, "upload of a snapshot failed") {
		t.Errorf("the status and the log: %s", shown)
	}
	storage.Override(nil)
	e.shows("cluster status", "last upload", "!cannot upload")
}
