package slimcppb

// DistrustRequest is the request of the RPC Distrust.
//
// Deprecated: Use [CorruptionNoticeRequest].
type DistrustRequest = CorruptionNoticeRequest

// DistrustResponse is the response of the RPC Distrust.
//
// Deprecated: Use [CorruptionNoticeResponse].
type DistrustResponse = CorruptionNoticeResponse

// FarewellRequest is the request of the RPC Farewell.
//
// Deprecated: Use [RemovalNoticeRequest].
type FarewellRequest = RemovalNoticeRequest

// FarewellResponse is the response of the RPC Farewell.
//
// Deprecated: Use [RemovalNoticeResponse].
type FarewellResponse = RemovalNoticeResponse

// PledgeRequest is the request of the RPC Pledge.
//
// Deprecated: Use [BootstrapPromiseRequest].
type PledgeRequest = BootstrapPromiseRequest

// PledgeResponse is the response of the RPC Pledge.
//
// Deprecated: Use [BootstrapPromiseResponse].
type PledgeResponse = BootstrapPromiseResponse

// GetDistrusted returns why the replica's state must not be used.
//
// Deprecated: Use [ReplicaDescription.GetCorruption].
func (x *ReplicaDescription) GetDistrusted() string { return x.GetCorruption() }

// GetHeldBack reports whether an operator keeps the replica from voting.
//
// Deprecated: Use [ReplicaRecord.GetDemoted].
func (x *ReplicaRecord) GetHeldBack() bool { return x.GetDemoted() }
