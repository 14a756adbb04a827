package budget

import (
	"cmp"
	"fmt"
)

const (
	// File descriptors that are reserved and never given to nodes: the replica's own (Raft's
	// connections, the relay, the log and snapshots), the operators' and the admin listener's. Each
	// reserve grows with the process's limit.
	ownDescriptors         = 36
	operatorDescriptors    = 8
	descriptorDivisor      = 32 // each reserve grows by a 32nd of the limit
	maxOwnDescriptors      = 1024
	maxOperatorDescriptors = 1024
	// The descriptors that are reserved for the admin listener.
	adminDescriptors       = 4
	adminDescriptorDivisor = 64
	maxAdminDescriptors    = 64

	// maxNodeConns caps the node connections of a replica, however high the process's limits are.
	maxNodeConns = 65_536
	// connMemory is the memory of a connection with one stream, in bytes.
	connMemory = 128 << 10
	// unregisteredMemory is how many bytes all connections together may send before a node has registered
	// on them. A message may use 8 times as much when decoded.
	unregisteredMemory    = 16 << 20
	minUnregisteredMemory = 4 << 20
	// callsMemory is the memory for other replicas' calls in flight, and answersMemory the memory for
	// their answers that are too long for one message, in bytes. Both may be lower if the process has a
	// memory limit.
	callsMemory      = 256 << 20
	answersMemory    = 512 << 20
	minClusterMemory = 64 << 20
	// One calling replica may use 1/callsShareDivisor of the memory for calls, but at least
	// minCallsMemory, which is enough for its streams, its proposals and some of its operators' calls.
	callsShareDivisor = 4
	minCallsMemory    = 16 << 20
)

// Plan divides the file descriptors and the memory of a process among its uses.
type Plan struct {
	Limits     Limits
	Own        int // descriptors that are set aside for Raft, files and the relay
	NonMembers int // the part of Own for callers on the cluster port that are not known members
	Operators  int // the most connections of operators
	Admin      int // the most connections on the admin listener
	Nodes      int // the most connections of nodes
	Unfinished int // bytes that all connections together may send before a node registers on them
	Calls      int // bytes of memory for the calls of other replicas
	Answers    int // bytes of memory for other replicas' answers that arrive in several parts
}

// NewCallsMemory returns the Memory for calls of other replicas. If bytes is 0, it uses the size for a
// process without a memory limit.
func NewCallsMemory(bytes int) *Memory {
	bytes = cmp.Or(bytes, callsMemory)
	return NewMemory(bytes, max(minCallsMemory, bytes/callsShareDivisor))
}

// NewAnswersMemory returns the Memory for other replicas' answers that are too long for one message. If
// bytes is 0, it uses the size for a process without a memory limit.
func NewAnswersMemory(bytes int) *Memory {
	bytes = cmp.Or(bytes, answersMemory)
	return NewMemory(bytes, bytes)
}

// NewPlan computes the Plan for a process with the given limits.
func NewPlan(limits Limits) Plan {
	p := Plan{
		Limits:     limits,
		Own:        min(maxOwnDescriptors, ownDescriptors+limits.Descriptors/descriptorDivisor),
		Operators:  min(maxOperatorDescriptors, operatorDescriptors+limits.Descriptors/descriptorDivisor),
		Admin:      min(maxAdminDescriptors, adminDescriptors+limits.Descriptors/adminDescriptorDivisor),
		Unfinished: unregisteredMemory,
		Calls:      callsMemory, Answers: answersMemory,
	}
	p.NonMembers = p.Own / 4
	p.Nodes = min(maxNodeConns, max(1, limits.Descriptors-p.Own-p.Operators-p.Admin))
	if limits.Memory > 0 {
		p.Nodes = min(p.Nodes, max(16, int(limits.Memory/2/connMemory)))
		p.Unfinished = int(min(unregisteredMemory, max(minUnregisteredMemory, limits.Memory/64)))
		p.Calls = int(min(callsMemory, max(minClusterMemory, limits.Memory/16)))
		p.Answers = int(min(answersMemory, max(minClusterMemory, limits.Memory/8)))
	}
	return p
}

// String summarises the plan in one line for the log.
func (p Plan) String() string {
	memory := "no limit"
	if p.Limits.Memory > 0 {
		memory = fmt.Sprintf("%d MiB", p.Limits.Memory>>20)
	}
	return fmt.Sprintf("%d descriptors: %d for the replica, %d for operators, %d for the admin listener, %d for nodes; memory: %s, %d MiB of it for unfinished requests, %d MiB for calls and %d MiB for long answers of other replicas",
		p.Limits.Descriptors, p.Own, p.Operators, p.Admin, p.Nodes, memory, p.Unfinished>>20, p.Calls>>20, p.Answers>>20)
}
