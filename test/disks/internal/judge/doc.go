// Package judge has the rule for faults of disks: whatever happens to one replica's files, that replica
// votes again by itself, and names the cause of each stop. It serves nothing wrong, and the others lose nothing.
//
// A [History] judges the answers to reads, [Replica.Verdict] what became of a replica, and [SetAside.Check]
// the folder of a repair. None knows which fault a case has made, so no fault can have an exception.
package judge
