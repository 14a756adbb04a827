package fsm

// SetCheckpointHandler sets the function that receives the state at each Checkpoint command (protocol
// X4). That is the state after the command's whole entry, at the same index on every replica. The
// handler runs on the goroutine that applies the log and must not block: it hashes the snapshot on
// another goroutine, or drops it if the previous one is still being hashed. It also receives the
// checkpoints that are replayed when a replica starts. The handler may be nil.
func (s *Store) SetCheckpointHandler(handler func(*Snapshot)) {
	s.checkpointHandler.Store(&handler)
}

func (s *Store) callCheckpointHandler() {
	if handler := s.checkpointHandler.Load(); handler != nil && *handler != nil {
		(*handler)(s.Capture())
	}
}
