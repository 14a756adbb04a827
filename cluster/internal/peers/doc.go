// Package peers watches the other members for one replica. It gathers the facts that package health judges.
//
//   - [Poller] asks the members for their descriptions.
//   - [Dials] finds out whether new connections to the voters succeed, and who refuses this replica.
//   - [QuorumWatch] ends the waits for a leader that cannot come.
//   - [Reachability] notices a leader that this replica hears but cannot call.
package peers
