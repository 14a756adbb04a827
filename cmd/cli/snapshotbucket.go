package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/blocking"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/text/bytesize"
	"github.com/slim-cp/slim-cp/server/backup/bucket"
)

// bucketHelp ends the help of each command that reads a bucket.
const bucketHelp = "For a bucket it takes the key, the endpoint, the region, the addressing and the CAs as Amazon's tools do: " +
	"from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_ENDPOINT_URL, AWS_REGION and AWS_CA_BUNDLE, or from AWS_PROFILE."

// The flags of the commands that read a bucket.
const (
	replicaConfigFlag = "replica-config"
	addressingFlag    = "addressing"
)

// maxDescribedHistories bounds the snapshots that are downloaded only to say what they hold.
const maxDescribedHistories = 20

var errNoUpload = errors.New("no replica has uploaded a snapshot there (an object that was renamed, or does not end in .snapshot, needs its whole URL)")

// withBucketFlags adds the flags that storageSettings reads.
func withBucketFlags(command *cobra.Command) *cobra.Command {
	command.Flags().String(replicaConfigFlag, "", "reach a bucket with cluster.snapshots.s3 of this replica's `file`; its key is used only if the environment has none")
	command.Flags().String(addressingFlag, "",
		"where a request has the bucket's name: host or path (default: the profile's addressing_style, or as for a replica)")
	return command
}

func storageSettings(ctx context.Context, command *cobra.Command) (settings config.S3, err error) {
	if file, _ := command.Flags().GetString(replicaConfigFlag); command.Flags().Changed(replicaConfigFlag) {
		if settings, err = config.LoadS3(ctx, file); err != nil {
			return settings, err
		}
	}
	switch addressing, _ := command.Flags().GetString(addressingFlag); addressing {
	case "":
	case "host", "path":
		settings.Addressing = addressing
	default:
		return settings, exit.UsageErrorf("--%s %q: accepted: host, path", addressingFlag, addressing)
	}
	return settings, nil
}

func snapshotListCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	var withVersions bool
	l := newLister(c, printer)
	command := &cobra.Command{
		Use:   "list URL",
		Short: "List the snapshots that replicas have uploaded",
		Long: "List the snapshots that replicas have uploaded to s3://BUCKET/PATH, in the order in which they were stored. " +
			"It asks no control plane. " + bucketHelp,
		Args: cmdline.NamedArgs("URL"),
		RunE: func(command *cobra.Command, args []string) error {
			if !bucket.IsURL(args[0]) {
				return exit.UsageErrorf("%q is no place in a bucket: accepted: s3://BUCKET/PATH", args[0])
			}
			return withStorage(c, command, args[0], func(ctx context.Context, storage *bucket.Storage) error {
				objects, err := storage.List(ctx, args[0], withVersions)
				if err != nil {
					return err
				}
				newest, err := newestOfEachHistory(ctx, storage, objects)
				if err != nil {
					output.Warn(command, "the path may have further histories: "+output.OneLine(err.Error()))
				}
				return l.print(command, objectListing(objects, newest, printer.Format == output.Wide))
			})
		},
	}
	command.Flags().BoolVar(&withVersions, "versions", false, "list each version, also of deleted objects; inspect and restore take these URLs")
	l.addWatchFlag(command)
	client.AddStaleFlag(command)
	return withBucketFlags(command)
}

func objectListing(objects, newest []bucket.Object, isWide bool) output.Listing {
	list := output.Listing{
		DocumentKey: "snapshots", Columns: "URL STORED CLUSTER GENERATION INDEX SIZE NOTE", WideColumns: "URL",
		Heading: fmt.Sprintf("%d snapshot(s)", len(objects)),
	}
	isNewest := map[string]bool{}
	for _, object := range newest {
		isNewest[object.URL] = true
	}
	for _, object := range objects {
		stored, note := object.Stored.UTC().Format(time.RFC3339), ""
		if isNewest[object.URL] {
			note = "newest"
		} else if object.BeforeRestore {
			note = "before a restore"
		}
		list.Add(map[string]any{
			"url": object.URL, "cluster_id": object.ClusterID, "generation": object.Generation, "index": object.Index,
			"stored": stored, "bytes": object.Size, "newest": isNewest[object.URL], "before_restore": object.BeforeRestore,
		}, object.URL, stored, object.ClusterID, strconv.FormatUint(object.Generation, 10), strconv.FormatUint(object.Index, 10),
			bytesize.Text(object.Size), output.OrAbsent(note))
	}
	if len(objects) > 0 && !isWide {
		list.Footer = []string{"-o wide shows the URLs, and -o name only them."}
	}
	return list
}

// withStorage calls use with the storage that the flags and the environment name. url begins the text of an error.
func withStorage(c *client.Client, command *cobra.Command, url string, use func(context.Context, *bucket.Storage) error) error {
	ctx, cancel := snapshotReadContext(c, command)
	defer cancel()
	settings, err := storageSettings(ctx, command)
	if err != nil {
		return err
	}
	var storage *bucket.Storage
	err = blocking.RunOrAbandon(ctx, func() (err error) { // No context ends the read of a profile, or the wait for an MFA code.
		storage, err = bucket.Open(ctx, bucket.ForCommand(settings))
		return err
	})
	if errors.Is(err, blocking.ErrBlocked) {
		err = errors.New("no credentials: the profile's file or its credential_process has not answered in time")
	}
	if err == nil {
		defer storage.Close()
		err = use(ctx, storage)
	}
	if bucket.MayBeMisaddressed(err) {
		err = fmt.Errorf("%w; if the bucket's name is right, try --%s host or path", err, addressingFlag)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", url, err)
	}
	return nil
}

// downloadSnapshot downloads the object that a URL names, or else the newest below its path.
func downloadSnapshot(c *client.Client, command *cobra.Command, url string) (file checkedSnapshot, err error) {
	err = withStorage(c, command, url, func(ctx context.Context, storage *bucket.Storage) (err error) {
		if bucket.IsObjectURL(url) {
			file, err = download(ctx, storage, url)
			return err
		}
		chosen, err := chooseObject(ctx, command, storage, url)
		if errors.Is(err, errNoUpload) || bucket.IsDenied(err) {
			file, err = downloadInsteadOfPath(ctx, storage, url, err)
			return err
		}
		if err != nil {
			return err
		}
		if file, err = download(ctx, storage, chosen); err != nil {
			return newestError(fmt.Errorf("%s: %w", chosen, err))
		}
		file.explain = newestError
		return nil
	})
	return file, err
}

// downloadInsteadOfPath takes a URL that has failed as a path for an object with any name.
func downloadInsteadOfPath(ctx context.Context, storage *bucket.Storage, url string, pathErr error) (checkedSnapshot, error) {
	if strings.Count(strings.TrimRight(url, "/"), "/") == len("//") { // It names only a bucket.
		return checkedSnapshot{}, pathErr
	}
	file, err := download(ctx, storage, url)
	switch {
	case bucket.IsMissing(err), err == nil && file.size == 0: // Some storages give a folder as an empty object.
		return file, pathErr
	case err != nil && !bucket.IsDenied(pathErr):
		return file, fmt.Errorf("%w; as an object: %w", pathErr, err)
	case err != nil:
		return file, pathErr
	}
	return file, nil
}

// newestError is the error for the newest snapshot of a path. An older one is never taken in silence.
func newestError(cause error) error {
	return fmt.Errorf(`the newest snapshot, %w; "slim-cp snapshot list -o name" names the others`, cause)
}

// download returns the content of an object, which is not inspected yet.
func download(ctx context.Context, storage *bucket.Storage, url string) (checkedSnapshot, error) {
	content, err := storage.Get(ctx, url)
	if err != nil {
		return checkedSnapshot{}, err
	}
	defer content.Close() // It is only read.
	return receiveStream(url, content)
}

func inspectObject(ctx context.Context, storage *bucket.Storage, url string) (fsm.SnapshotInfo, error) {
	file, err := download(ctx, storage, url)
	if err != nil {
		return fsm.SnapshotInfo{}, err
	}
	defer file.close()
	return fsm.InspectSnapshot(file.reader())
}

func newestOfEachHistory(ctx context.Context, storage *bucket.Storage, objects []bucket.Object) ([]bucket.Object, error) {
	return bucket.NewestOfEachHistory(objects, func(object bucket.Object) (fsm.Lineage, error) {
		info, err := inspectObject(ctx, storage, object.URL)
		return info.Lineage, err
	})
}

// chooseObject returns the URL of the newest snapshot below a path. If the path has several clusters or
// histories, it prints what the newest of each holds, and fails.
func chooseObject(ctx context.Context, command *cobra.Command, storage *bucket.Storage, path string) (url string, err error) {
	objects, err := storage.List(ctx, path, false)
	if err != nil {
		return "", err
	}
	newest, err := newestOfEachHistory(ctx, storage, objects)
	switch {
	case len(newest) == 0:
		return "", errNoUpload
	case len(newest) == 1 && err != nil:
		return "", fmt.Errorf(`cannot tell which snapshot is the newest: %w; "slim-cp snapshot list -o name" names all`, err)
	case len(newest) == 1:
		return newest[0].URL, nil
	}
	clusters := map[string]bool{}
	for i, object := range newest {
		clusters[object.ClusterID] = true
		facts := []string{"stored " + object.Stored.UTC().Format(time.RFC3339)}
		if i >= len(newest)-maxDescribedHistories {
			facts = append(facts, describeObject(ctx, storage, object.URL))
		}
		fmt.Fprint(command.ErrOrStderr(), output.Indented(object.URL, facts))
	}
	if len(clusters) < len(newest) {
		return "", fmt.Errorf("it has %d histories, as after a recovery from an old disk: "+
			"name one of the snapshots above, the newest of each", len(newest))
	}
	return "", fmt.Errorf("it has %d clusters: name one of the snapshots above, the newest of each", len(newest))
}

// describeObject returns what a snapshot holds, or what is wrong with it.
func describeObject(ctx context.Context, storage *bucket.Storage, url string) string {
	info, err := inspectObject(ctx, storage, url)
	if err != nil {
		return output.OneLine(err.Error())
	}
	counts := []string{"last change: " + output.NanosText(snapshotInfoProto(info).GetTimeUnixNanos())}
	for _, kind := range info.Records {
		if slices.Contains(mainRecordKinds, kind.Kind) {
			counts = append(counts, fmt.Sprintf("%s: %d", kind.Kind, kind.Count))
		}
	}
	return strings.Join(counts, ", ")
}
