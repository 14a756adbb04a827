package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/server/backup/bucket"
)

// bucketHelp ends the help of each command that reads a bucket.
const bucketHelp = "For a bucket it reads AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the keys of AWS_PROFILE, " +
	"and AWS_ENDPOINT_URL, AWS_REGION and AWS_CA_BUNDLE."

// maxDescribedHistories bounds the snapshots that are downloaded only to say what they hold.
const maxDescribedHistories = 20

var errNoUpload = errors.New("no replica has uploaded a snapshot there")

func (t *commandTree) snapshotListCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "list URL",
		Short: "List the snapshots that replicas have uploaded",
		Long: "List the snapshots that replicas have uploaded to s3://BUCKET/PATH, in the order in which they were stored. " +
			"It asks no control plane. " + bucketHelp,
		Args: namedArgs("URL"),
		RunE: func(command *cobra.Command, args []string) error {
			if !bucket.IsURL(args[0]) {
				return usageErrorf("%q is no place in a bucket: accepted: s3://BUCKET/PATH", args[0])
			}
			return t.withStorage(command, args[0], func(ctx context.Context, storage *bucket.Storage) error {
				objects, err := storage.List(ctx, args[0])
				if err != nil {
					return err
				}
				return t.print(command, objectListing(objects))
			})
		},
	}
}

func objectListing(objects []bucket.Object) listing {
	list := listing{
		documentKey: "snapshots", columns: "URL STORED CLUSTER GENERATION INDEX SIZE NOTE", wideColumns: "URL",
		heading: fmt.Sprintf("%d snapshot(s)", len(objects)),
	}
	isNewest := map[string]bool{}
	for _, object := range bucket.NewestOfEachHistory(objects) {
		isNewest[object.URL] = true
	}
	for _, object := range objects {
		stored, note := object.Stored.UTC().Format(time.RFC3339), ""
		if isNewest[object.URL] {
			note = "newest"
		} else if object.BeforeRestore {
			note = "before a restore"
		}
		list.add(map[string]any{
			"url": object.URL, "cluster_id": object.ClusterID, "generation": object.Generation, "index": object.Index,
			"stored": stored, "bytes": object.Size, "newest": isNewest[object.URL], "before_restore": object.BeforeRestore,
		}, object.URL, stored, object.ClusterID, strconv.FormatUint(object.Generation, 10), strconv.FormatUint(object.Index, 10),
			bytesText(object.Size), orAbsent(note))
	}
	if len(objects) > 0 {
		list.footer = []string{"-o wide shows the URLs, and -o name only them."}
	}
	return list
}

// withStorage calls use with the storage that the environment names. url begins the text of an error.
func (t *commandTree) withStorage(command *cobra.Command, url string, use func(context.Context, *bucket.Storage) error) error {
	ctx, cancel := t.snapshotReadContext(command)
	defer cancel()
	var storage *bucket.Storage
	err := runOrAbandon(ctx, func() (err error) { // No context ends the read of a profile, or its credential_process.
		storage, err = bucket.Open(ctx, bucket.FromEnvironment())
		return err
	})
	if errors.Is(err, errBlocked) {
		err = errors.New("no credentials: the profile's file or its credential_process has not answered in time")
	}
	if err == nil {
		defer storage.Close()
		err = use(ctx, storage)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", url, err)
	}
	return nil
}

// downloadSnapshot downloads the object that a URL names, or else the newest below its path.
func (t *commandTree) downloadSnapshot(command *cobra.Command, url string) (file checkedSnapshot, err error) {
	err = t.withStorage(command, url, func(ctx context.Context, storage *bucket.Storage) (err error) {
		source, isChosen := url, !bucket.IsObjectURL(url)
		if isChosen {
			if source, err = chooseObject(ctx, command, storage, url); err != nil {
				return err
			}
		}
		content, err := storage.Get(ctx, source)
		if err != nil && isChosen { // An older object is never taken in silence.
			return fmt.Errorf(`the newest snapshot, %s: %w; "slim-cp snapshot list -o name" names the others`, source, err)
		}
		file = snapshotInMemory(source, content)
		return err
	})
	return file, err
}

// chooseObject returns the URL of the newest snapshot below a path. If the path has several clusters or
// histories, it prints what the newest of each holds, and fails.
func chooseObject(ctx context.Context, command *cobra.Command, storage *bucket.Storage, path string) (url string, err error) {
	objects, err := storage.List(ctx, path)
	if err != nil {
		return "", err
	}
	newest := bucket.NewestOfEachHistory(objects)
	switch len(newest) {
	case 0:
		return "", errNoUpload
	case 1:
		return newest[0].URL, nil
	}
	clusters := map[string]bool{}
	for i, object := range newest {
		clusters[object.ClusterID] = true
		facts := []string{"stored " + object.Stored.UTC().Format(time.RFC3339)}
		if i >= len(newest)-maxDescribedHistories {
			facts = append(facts, describeObject(ctx, storage, object.URL))
		}
		fmt.Fprint(command.ErrOrStderr(), indented(object.URL, facts))
	}
	if len(clusters) < len(newest) {
		return "", fmt.Errorf("it has %d histories, as after a recovery from an old disk: "+
			"name one of the snapshots above, the newest of each", len(newest))
	}
	return "", fmt.Errorf("it has %d clusters: name one of the snapshots above, the newest of each", len(newest))
}

// describeObject returns what a snapshot holds, or what is wrong with it.
func describeObject(ctx context.Context, storage *bucket.Storage, url string) string {
	content, err := storage.Get(ctx, url)
	if err != nil {
		return err.Error()
	}
	info, err := fsm.InspectSnapshot(bytes.NewReader(content))
	if err != nil {
		return oneLine(err.Error())
	}
	var counts []string
	for _, kind := range info.Records {
		if isWordIn(kind.Kind, mainRecordKinds) {
			counts = append(counts, fmt.Sprintf("%s: %d", kind.Kind, kind.Count))
		}
	}
	return strings.Join(counts, ", ")
}
