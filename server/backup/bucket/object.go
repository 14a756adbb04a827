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
)

// keyPattern matches the end of an object's key. Its groups are the cluster, the generation, the index,
// the hash and beforeRestore.
var keyPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?:^|/)([^/]+)/(\d{6,19})-(\d{12,19})-\d{8}T\d{6}Z-([0-9a-f]{16})(\.before-restore)?\.snapshot$`)
})

// Object is a snapshot that a replica has uploaded.
type Object struct {
	URL               string
	ClusterID         string
	Generation, Index uint64
	// BeforeRestore is true for a state that a restore has replaced.
	BeforeRestore bool
	Size          int64
	// Stored is when the storage took the object, by its own clock.
	Stored time.Time

	hash string
}

// IsURL reports whether a command's argument is meant as a place in a bucket, and not as a file.
func IsURL(argument string) bool { return strings.HasPrefix(argument, scheme) }

// IsObjectURL reports whether a URL names one snapshot, and not a path that has several.
func IsObjectURL(url string) bool { return strings.HasSuffix(url, suffix) }

// ObjectURL returns the URL under which a snapshot is stored below a path, s3://BUCKET/PATH.
func ObjectURL(path string, content []byte, info fsm.SnapshotInfo, now time.Time, isBeforeRestore bool) string {
	name := fmt.Sprintf("%06d-%012d-%s-%s", info.Generation, info.Index, now.UTC().Format("20060102T150405Z"), hashOf(content))
	if isBeforeRestore {
		name += beforeRestore
	}
	return strings.TrimRight(path, "/") + "/" + info.ClusterID + "/" + name + suffix
}

// parseObject reads what an object's URL says. It returns false for an object that no replica has uploaded.
func parseObject(url string) (_ Object, ok bool) {
	_, key := splitURL(url)
	parts := keyPattern().FindStringSubmatch(key)
	if parts == nil {
		return Object{}, false
	}
	object := Object{URL: url, ClusterID: parts[1], hash: parts[4], BeforeRestore: parts[5] != ""}
	object.Generation, _ = strconv.ParseUint(parts[2], 10, 64) // 19 digits always fit.
	object.Index, _ = strconv.ParseUint(parts[3], 10, 64)
	return object, true
}

// splitURL returns the bucket of a URL, and the key or path in it.
func splitURL(url string) (bucket, key string) {
	bucket, key, _ = strings.Cut(strings.TrimPrefix(url, scheme), "/")
	return bucket, strings.Trim(key, "/")
}

func hashOf(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:8])
}
