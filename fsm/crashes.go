package fsm

import (
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// LossRiskPeriod is how long a lost service counts as a risk to messages. It is limited because a client
	// that has died with its node looks like a service, and never comes back.
	LossRiskPeriod = 15 * time.Minute
	// auditPeriod is how long the leader may take to find out which names a restarted node has (protocol N8).
	auditPeriod = 30 * time.Second
)

// Crash has what a node's crashes, hangs and losses of power have cost (protocol D8). Its applications may
// have given up meanwhile, so these losses outlast the node's return, unlike those of a clean stop.
type Crash struct {
	Lost LostServices
	// ReturnedAt is when the node came back from the latest crash, and ReturnEpoch the epoch of that session.
	// An announcement with a lower epoch has not been repeated since.
	ReturnedAt  time.Time
	ReturnEpoch uint64
}

// RiskEndsAt returns until when the lost services count as a risk. A return renews the period, or the
// restart that ends a long outage would look like its cure.
func (c Crash) RiskEndsAt() time.Time {
	if c.ReturnedAt.After(c.Lost.At) {
		return c.ReturnedAt.Add(LossRiskPeriod)
	}
	return c.Lost.At.Add(LossRiskPeriod)
}

// LostInCrash returns the services that are missing since the node has crashed. Those of a node that is
// connected are forgotten when they are no risk any more.
func (n *Node) LostInCrash(now time.Time) LostServices {
	if n.Connected() && now.After(n.Crash.RiskEndsAt()) {
		return LostServices{}
	}
	return n.Crash.Lost
}

// IsUnconfirmed reports whether an announcement is from before a crash from which the node has just
// returned. The state keeps it until the leader's audit, but its application has not connected again.
func (n *Node) IsUnconfirmed(announcer Announcer, now time.Time) bool {
	return n.hasJustReturned(now) && n.endedInCrash(announcer)
}

func (n *Node) hasJustReturned(now time.Time) bool {
	return n.Connected() && now.Sub(n.Crash.ReturnedAt) < auditPeriod
}

// UnconfirmedServices returns the services that will be lost unless the applications of a node that has
// just returned from a crash connect again.
func (t *tables) UnconfirmedServices(node *Node, now time.Time) (missing LostServices) {
	if !node.hasJustReturned(now) {
		return missing
	}
	confirmed := "" // Names are in order, so the instances of a service follow each other.
	for name := range t.NamesOf(node.ID) {
		record, at, ok := t.findAnnouncer(name, node.ID)
		switch service := ServiceOf(name); {
		case !ok || service == confirmed || !t.isServing(name, record.Announcers[at]):
		case !node.IsUnconfirmed(record.Announcers[at], now) || t.servedByOtherNode(node.ID, name):
			confirmed, missing = service, missing.without(service)
		default:
			missing = missing.with(service, node.Crash.ReturnedAt)
		}
	}
	return missing
}

// endedInCrash reports whether an announcement is from before a crash from which the node has returned.
func (n *Node) endedInCrash(announcer Announcer) bool { return announcer.Epoch < n.Crash.ReturnEpoch }

// looksLikeCrash reports whether a session's end counts as a crash of its node, until a sidecar says
// otherwise. A node without a sidecar is not blamed for the failure of its replica.
func (a *applier) looksLikeCrash(session Session, reason slimcppb.LossReason) bool {
	return a.meta.ActiveSchema >= crashSchema && (session.HasSidecar || reason == slimcppb.LossReason_LOSS_REASON_ENDED)
}

// lossesAfterRegistration returns a known node's Lost and Crash once it has a further session. Only now is
// it certain whether the node has crashed, since the report of a clean stop may have reached no replica.
func (a *applier) lossesAfterRegistration(old *Node, session Session, followsCleanStop bool) (LostServices, Crash) {
	lost, crash := a.servicesStillLost(old), old.Crash
	crash.Lost = old.LostInCrash(a.now())
	// After a loss of power, a sidecar can be back before the cluster has missed it.
	hasFailed := old.LastSession.Failed || old.Connected() && session.HasSidecar && a.meta.ActiveSchema >= crashSchema
	if !hasFailed || followsCleanStop || session.Continued || session.Resumed {
		return lost, crash
	}
	crash.ReturnedAt, crash.ReturnEpoch = a.now(), session.Epoch
	for _, service := range old.LostWhileDown().Services {
		crash.Lost = crash.Lost.with(service, lost.At)
	}
	return LostServices{}, crash
}

// applyCleanStop handles a sidecar's report that its node still answered when its stop began.
func (a *applier) applyCleanStop(id string, name SessionName) {
	if old, ok := a.Node(id); ok && old.LastSession.Name == name {
		node := *old
		node.LastSession.Failed = false
		a.nodes.set(&node) // The field is in no index, so setNode is not needed.
	}
}

// acquitOfCrash records that the node's present session has followed no crash after all.
func (a *applier) acquitOfCrash(id string) {
	old, _ := a.Node(id)
	if session, ok := old.CommandSession(); ok && session.Epoch == old.Crash.ReturnEpoch {
		node := *old
		node.Crash.ReturnEpoch = 0
		a.nodes.set(&node)
	}
}

func (c Crash) proto() *slimcppb.CrashRecord {
	if len(c.Lost.Services) == 0 && c.ReturnedAt.IsZero() {
		return nil
	}
	return &slimcppb.CrashRecord{
		LostServices: c.Lost.Services, ServicesLostUnixNanos: timeToProto(c.Lost.At),
		ReturnedUnixNanos: timeToProto(c.ReturnedAt), ReturnEpoch: c.ReturnEpoch,
	}
}

func crashFromProto(record *slimcppb.CrashRecord) Crash {
	return Crash{
		Lost:       LostServices{Services: record.GetLostServices(), At: timeFromProto(record.GetServicesLostUnixNanos())},
		ReturnedAt: timeFromProto(record.GetReturnedUnixNanos()), ReturnEpoch: record.GetReturnEpoch(),
	}
}
