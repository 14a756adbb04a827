// Package disks damages the files of real replicas, hangs their disks, and cuts their power in the middle of a step ("make
// disks"). Each case follows from a seed and its name, begins with a copy of prepared data directories,
// and is judged by the one rule of package judge. Package syncs shows what a replica syncs, and package
// volatile drops the rest.
package disks
