// Package volatile models a disk that forgets what was not synced. A program works in a real folder, and
// a test reports each of its syncs to a [Disk]. When the program has ended, [Disk.LosePower] replaces the
// folder's content with what a [Model] keeps of it.
package volatile
