package bucket

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

const (
	scheme = "s3://"
	suffix = ".snapshot"
	// beforeRestore precedes the suffix in the name of a state that a restore has replaced.
	beforeRestore = ".before-restore"
	// versionMark follows an object's key in the URL of one of its versions.
	versionMark = "?versionId="
	timeLayout  = "20060102T150405Z"
)

// namePattern matches the last part of an object's key. Its groups are the generation, the index, the
// time, the hash and beforeRestore.
var namePattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(\d{6,19})-(\d{12,19})-(\d{8}T\d{6}Z)-([0-9a-f]{16})(\.before-restore)?\.snapshot$`)
})

// folderPattern matches the folder of a leadership, and captures its id.
var folderPattern = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^leader-([0-9a-f]{8})-by-`) })

// Object is a snapshot that a replica has uploaded.
type Object struct {
	URL               string
	ClusterID         string
	Generation, Index uint64
	// BeforeRestore is true for a state that a restore has replaced.
	BeforeRestore bool
	Size          int64
	// Stored is when the storage took the object, by its own clock. A copy of the bucket resets it.
	Stored time.Time

	leadership fsm.LeadershipID // 0 for a state without a lineage
	savedAt    time.Time        // by the replica's clock
	hash       string
}

// IsURL reports whether a command's argument is meant as a place in a bucket, and not as a file.
func IsURL(argument string) bool { return strings.HasPrefix(argument, scheme) }

// IsObjectURL reports whether a URL can only name one snapshot, and not a path that has several.
func IsObjectURL(url string) bool {
	return strings.HasSuffix(url, suffix) || strings.Contains(url, versionMark)
}

// Origin says who uploads a state, when, and why.
type Origin struct {
	ReplicaID     string
	At            time.Time
	BeforeRestore bool
}

// ObjectURL returns the URL under which a snapshot is stored below a path, s3://BUCKET/PATH.
func ObjectURL(path string, content []byte, info fsm.SnapshotInfo, from Origin) string {
	sum := sha256.Sum256(content)
	name := fmt.Sprintf("%06d-%012d-%s-%s", info.Generation, info.Index, from.At.UTC().Format(timeLayout), shortHash(sum[:]))
	if from.BeforeRestore {
		name += beforeRestore
	}
	folder := fmt.Sprintf("leader-%08x-by-%s", info.Lineage.Present(), from.ReplicaID)
	return strings.Join([]string{strings.TrimRight(path, "/"), info.ClusterID, folder, name + suffix}, "/")
}

// parseObject reads what an object's URL says. It returns false for an object that no replica has uploaded.
func parseObject(url string) (_ Object, ok bool) {
	_, key, _ := splitURL(url)
	folders := strings.Split(key, "/")
	folders, name := folders[:len(folders)-1], namePattern().FindStringSubmatch(folders[len(folders)-1])
	if name == nil || len(folders) == 0 {
		return Object{}, false
	}
	object := Object{URL: url, ClusterID: folders[len(folders)-1], hash: name[4], BeforeRestore: name[5] != ""}
	object.Generation, _ = strconv.ParseUint(name[1], 10, 64) // 19 digits always fit.
	object.Index, _ = strconv.ParseUint(name[2], 10, 64)
	object.savedAt, _ = time.Parse(timeLayout, name[3]) // Digits that are no time count as very old.
	if folder := folderPattern().FindStringSubmatch(object.ClusterID); folder != nil {
		id, _ := strconv.ParseUint(folder[1], 16, 32)
		object.leadership, object.ClusterID = fsm.LeadershipID(id), ""
		if len(folders) > 1 { // A copy of one cluster's folder may lack that level.
			object.ClusterID = folders[len(folders)-2]
		}
	}
	return object, true
}

// splitURL returns the bucket of a URL, the key or path in it, and the version if it names one.
func splitURL(url string) (bucket, key, version string) {
	url, version, _ = strings.Cut(url, versionMark)
	bucket, key, _ = strings.Cut(strings.TrimPrefix(url, scheme), "/")
	return bucket, strings.Trim(key, "/"), version
}

func shortHash(sum []byte) string { return hex.EncodeToString(sum[:8]) }
