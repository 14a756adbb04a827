package budget

import (
	"cmp"
	"fmt"
)

const (
	// Descriptors that are never given to nodes: of Raft's connections and the relay,
	// of the log and of snapshots; of operators; and of the admin listener. Each grows
	// with the limit.
	ownDescriptors      = 36
	operatorDescriptors = 8
	growth              = 32 // a 32nd of the limit each
	maxOwn              = 1024
	maxOperators        = 1024
	// Of the admin listener.
	adminDescriptors = 4
	adminGrowth      = 64
	maxAdmin         = 64

	// maxNodeConns is as many connections of nodes as a replica takes in any case.
	maxNodeConns = 65_536
	// connMemory is what a connection with a stream takes.
	connMemory = 128 << 10
	// unfinishedMemory is what all connections together may have sent before they
	// have registered a node; a message may take 8 times as much when it is decoded.
	unfinishedMemory    = 16 << 20
	minUnfinishedMemory = 4 << 20
	// callsMemory is what the calls of the other replicas take that are under way, and
	// answersMemory what long answers of theirs take. Both may take less under a limit of
	// memory.
	callsMemory      = 256 << 20
	answersMemory    = 512 << 20
	minClusterMemory = 64 << 20
	// ownersOfCalls: each other replica may have a part of callsMemory in so many, but at least
	// as much as its streams, its proposals and some calls of its operators need.
	ownersOfCalls  = 4
	minCallsMemory = 16 << 20
)

// Plan says what a process spends at most on whom.
type Plan struct {
	Limits     Limits
	Own        int // descriptors that are set aside for Raft, files and the relay
	NonMembers int // of them for connections on the cluster port that are not known yet
	Operators  int // connections
	Admin      int // connections of the admin listener
	Nodes      int // connections
	Unfinished int // bytes of requests before a registration, of all connections
	Calls      int // bytes of the calls of other replicas
	Answers    int // bytes of long answers of other replicas
}

// NewCallsMemory returns the memory for calls of other replicas. 0 stands for as many
// bytes as without a limit of memory.
func NewCallsMemory(bytes int) *Memory {
	bytes = cmp.Or(bytes, callsMemory)
	return NewMemory(bytes, max(minCallsMemory, bytes/ownersOfCalls))
}

// NewAnswersMemory returns the memory for long answers of other replicas. 0 is as in
// NewCallsMemory.
func NewAnswersMemory(bytes int) *Memory {
	bytes = cmp.Or(bytes, answersMemory)
	return NewMemory(bytes, bytes)
}

// NewPlan divides the limits.
func NewPlan(limits Limits) Plan {
	p := Plan{
		Limits:     limits,
		Own:        min(maxOwn, ownDescriptors+limits.Descriptors/growth),
		Operators:  min(maxOperators, operatorDescriptors+limits.Descriptors/growth),
		Admin:      min(maxAdmin, adminDescriptors+limits.Descriptors/adminGrowth),
		Unfinished: unfinishedMemory,
		Calls:      callsMemory, Answers: answersMemory,
	}
	p.NonMembers = p.Own / 4
	p.Nodes = min(maxNodeConns, max(1, limits.Descriptors-p.Own-p.Operators-p.Admin))
	if limits.Memory > 0 {
		p.Nodes = min(p.Nodes, max(16, int(limits.Memory/2/connMemory)))
		p.Unfinished = int(min(unfinishedMemory, max(minUnfinishedMemory, limits.Memory/64)))
		p.Calls = int(min(callsMemory, max(minClusterMemory, limits.Memory/16)))
		p.Answers = int(min(answersMemory, max(minClusterMemory, limits.Memory/8)))
	}
	return p
}

// String is one line for the log.
func (p Plan) String() string {
	memory := "no limit"
	if p.Limits.Memory > 0 {
		memory = fmt.Sprintf("%d MiB", p.Limits.Memory>>20)
	}
	return fmt.Sprintf("%d descriptors: %d for the replica, %d for operators, %d for the admin listener, %d for nodes; memory: %s, %d MiB of it for unfinished requests, %d MiB for calls and %d MiB for long answers of other replicas",
		p.Limits.Descriptors, p.Own, p.Operators, p.Admin, p.Nodes, memory, p.Unfinished>>20, p.Calls>>20, p.Answers>>20)
}
