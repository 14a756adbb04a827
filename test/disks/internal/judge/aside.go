package judge

import (
	"errors"
	"fmt"
)

// SetAside is a folder into which a replica has moved its files.
type SetAside struct {
	Harm Harm
	// ClusterOfFiles is the cluster id in the folder's identity, or "" if none can be read.
	ClusterOfFiles string
	// Cluster is the id of the cluster whose changes the case follows.
	Cluster string
}

// Check returns an error if the files should have stayed where they were.
func (s SetAside) Check() error {
	switch {
	case s.ClusterOfFiles != "" && !differInOneByteAtMost(s.ClusterOfFiles, s.Cluster):
		return fmt.Errorf("it has set files of cluster %s aside, which is not %s", s.ClusterOfFiles, s.Cluster)
	case s.Harm != Damaged:
		return errors.New("it has set sound files aside")
	}
	return nil
}

// differInOneByteAtMost tells an id with a flipped bit from another cluster's, since ids are random.
func differInOneByteAtMost(a, b string) bool {
	if len(a) != len(b) {
		return false
	}
	differences := 0
	for i := range len(a) {
		if a[i] != b[i] {
			differences++
		}
	}
	return differences <= 1
}
