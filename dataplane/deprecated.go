package dataplane

// Doubled lists the routes that a node was told to set twice on one connection.
//
// Deprecated: Use [Network.Duplicates].
func (w *Network) Doubled() []Leftover { return w.Duplicates() }
