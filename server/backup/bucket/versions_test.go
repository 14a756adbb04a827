package bucket_test

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/server/backup/bucket"
)

// versionDialect has the names that a storage gives to the elements of a list of versions.
type versionDialect struct{ root, extra, id, nextKey, nextID string }

func TestVersionsAreListedInEachDialect(t *testing.T) {
	stub, storage := started(t)
	object := urlOf("s3://backups/a=b", "state", 1)
	key := strings.TrimPrefix(object, "s3://backups/")
	for name, d := range map[string]versionDialect{
		"Amazon": {"ListVersionsResult", "<KeyMarker/>", "VersionId", "NextKeyMarker", "NextVersionIdMarker"},
		"Ceph":   {"ListVersionsResult", "<Tenant>team</Tenant>", "VersionId", "NextKeyMarker", "NextVersionIdMarker"},
		"Google": {"ListBucketResult", "<Marker/><GenerationMarker/>", "Generation", "NextMarker", "NextGenerationMarker"},
	} {
		stub.Override(func(w http.ResponseWriter, r *http.Request) {
			element := func(name, content string) string { return fmt.Sprintf("<%s>%s</%[1]s>", name, content) }
			entry := func(kind, id string) string {
				return element(kind, element("Key", url.QueryEscape(key))+element(d.id, id)+
					"<Size>5</Size><LastModified>2027-01-01T00:00:"+id+".000Z</LastModified>")
			}
			page := entry("DeleteMarker", "43") + entry("Version", "42") +
				element("IsTruncated", "true") + element(d.nextKey, url.QueryEscape(key)) + element(d.nextID, "42")
			if query := r.URL.Query(); query.Get("key-marker") == key && query.Get("version-id-marker") == "42" {
				page = entry("Version", "41") + element("IsTruncated", "false")
			}
			fmt.Fprintf(w, `<%s xmlns="urn:any">%s<EncodingType>url</EncodingType>%s</%[1]s>`, d.root, d.extra, page)
		})
		objects, err := storage.List(t.Context(), "s3://backups/a=b", true)
		isVersion := func(found bucket.Object, id int) bool {
			return found.URL == fmt.Sprint(object, "?versionId=", id) && found.Size == 5 && found.Stored.Second() == id
		}
		if err != nil || !slices.EqualFunc(objects, []int{41, 42}, isVersion) {
			t.Errorf("%s: listed %+v, %v", name, objects, err)
		}
	}
}

func TestAListOfVersionsThatCannotBeCompleteIsAnError(t *testing.T) {
	stub, storage := started(t)
	for _, page := range []string{
		"<Contents><Key>a</Key></Contents>",
		"<Version><Key>a</Key></Version>",
		"<IsTruncated>true</IsTruncated>",
		"<IsTruncated>true</IsTruncated><NextKeyMarker>a</NextKeyMarker>",
		"<IsTruncated>true</IsTruncated><EncodingType>url</EncodingType><NextMarker>a%2Fb</NextMarker>" +
			"<NextGenerationMarker>1</NextGenerationMarker>",
	} {
		stub.Override(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, "<ListBucketResult>%s</ListBucketResult>", page)
		})
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		_, err := storage.List(ctx, "s3://backups", true)
		cancel()
		wantError(t, err, "versions need its own tool")
	}
}

func TestALaterPageOfVersionsWithoutMarkersIsAnError(t *testing.T) {
	stub, storage := started(t)
	stub.Override(func(w http.ResponseWriter, r *http.Request) {
		marker := "<NextKeyMarker>a</NextKeyMarker>"
		if r.URL.Query().Get("key-marker") == "a" {
			marker = ""
		}
		fmt.Fprintf(w, "<ListVersionsResult><IsTruncated>true</IsTruncated>%s</ListVersionsResult>", marker)
	})
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	_, err := storage.List(ctx, "s3://backups", true)
	wantError(t, err, "versions need its own tool")
}
