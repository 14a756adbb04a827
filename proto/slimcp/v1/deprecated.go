package slimcppb

// These messages belong to the RPCs of the same names.
//
// Deprecated: Use the types that they are aliases of.
type (
	DistrustRequest  = CorruptionNoticeRequest
	DistrustResponse = CorruptionNoticeResponse
	FarewellRequest  = RemovalNoticeRequest
	FarewellResponse = RemovalNoticeResponse
	PledgeRequest    = BootstrapPromiseRequest
	PledgeResponse   = BootstrapPromiseResponse
)

// GetDistrusted says why the replica's state is not to be used.
//
// Deprecated: Use [ReplicaDescription.GetCorruption].
func (x *ReplicaDescription) GetDistrusted() string { return x.GetCorruption() }

// GetHeldBack reports whether an operator keeps the replica from voting.
//
// Deprecated: Use [ReplicaRecord.GetDemoted].
func (x *ReplicaRecord) GetHeldBack() bool { return x.GetDemoted() }
