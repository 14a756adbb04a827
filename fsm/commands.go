package fsm

import (
	"reflect"
	"slices"

	"google.golang.org/protobuf/proto"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const anySchema = 0

// handlers has an entry for each command of an initialised cluster: who may propose it, the oldest
// schema in which it is accepted, and the method that applies it.
var handlers = []handler{
	anyReplicaHandler(anySchema, (*applier).registerNode),
	anyReplicaHandler(anySchema, (*applier).applySessionLost),
	anyReplicaHandler(siblingSchema, (*applier).markSessionHasSidecar),
	anyReplicaHandler(anySchema, (*applier).deregisterNode),
	leaderOnlyHandler(anySchema, (*applier).departNode),
	leaderOnlyHandler(flowSchema, (*applier).avoidLinks),
	leaderOnlyHandler(siblingSchema, (*applier).markAway),
	anyReplicaHandler(flowSchema, (*applier).drainNode),
	leaderOnlyHandler(flowSchema, (*applier).moveLink),
	anyReplicaHandler(bypassSchema, (*applier).stepAside),
	leaderOnlyHandler(bypassSchema, (*applier).setAside),
	leaderOnlyHandler(duplicateSchema, (*applier).markProbedSessions),
	leaderOnlyHandler(duplicateSchema, (*applier).switchCommandSession),
	leaderOnlyHandler(siblingSchema, (*applier).setSiblingFaults),
	leaderOnlyHandler(siblingSchema, (*applier).clearReleasing),
	anyReplicaHandler(anySchema, (*applier).forgetNode),
	anyReplicaHandler(anySchema, (*applier).forgetGroup),
	leaderOnlyHandler(flowSchema, (*applier).setReplicaFailure),
	leaderOnlyHandler(anySchema, (*applier).removeLeavingNode),
	anyReplicaHandler(anySchema, (*applier).announce),
	anyReplicaHandler(anySchema, (*applier).claimLink),
	leaderOnlyHandler(anySchema, (*applier).applyNodeReconciled),
	leaderOnlyHandler(anySchema, (*applier).applyNodeObservation),
	leaderOnlyHandler(anySchema, (*applier).replaceLink),
	leaderOnlyHandler(anySchema, (*applier).purgeTombstones),
	anyReplicaHandler(anySchema, (*applier).applyLeaderStarted),
	anyReplicaHandler(anySchema, (*applier).setFleetConfig),
	leaderOnlyHandler(anySchema, (*applier).setRenderedSegments),
	anyReplicaHandler(anySchema, (*applier).addSegment),
	anyReplicaHandler(anySchema, (*applier).removeSegment),
	anyReplicaHandler(anySchema, (*applier).addEdge),
	anyReplicaHandler(anySchema, (*applier).removeEdge),
	anyReplicaHandler(anySchema, (*applier).addGroup),
	anyReplicaHandler(anySchema, (*applier).removeGroup),
	anyReplicaHandler(siblingSchema, (*applier).evict),
	anyReplicaHandler(anySchema, (*applier).endEviction),
	anyReplicaHandler(anySchema, (*applier).invite),
	anyReplicaHandler(anySchema, (*applier).revoke),
	anyReplicaHandler(anySchema, (*applier).redeem),
	anyReplicaHandler(siblingSchema, (*applier).recordLockouts),
	anyReplicaHandler(importSchema, (*applier).importDatabase),
	leaderOnlyHandler(anySchema, (*applier).expireNodes),
	anyReplicaHandler(anySchema, (*applier).recordReplica),
	leaderOnlyHandler(anySchema, (*applier).removeReplica),
	anyReplicaHandler(anySchema, (*applier).allowReplica),
	leaderOnlyHandler(anySchema, (*applier).encryptSecrets),
	leaderOnlyHandler(anySchema, (*applier).setReplicaDemoted),
	anyReplicaHandler(anySchema, (*applier).finalizeUpgrade),
	leaderOnlyHandler(anySchema, (*applier).applyProbe),
	leaderOnlyHandler(siblingSchema, (*applier).setClockBack),
	leaderOnlyHandler(siblingSchema, (*applier).setNameLimit),
	leaderOnlyHandler(anySchema, (*applier).makeLinks),
	leaderOnlyHandler(anySchema, (*applier).requestCheckpoint),
	anyReplicaHandler(anySchema, (*applier).applyHistoryNote),
}

type handler struct {
	payloadType reflect.Type
	minSchema   uint32
	// leaderOnly is true if only the leader may propose the command, which must then carry the leader's
	// term (protocol C14).
	leaderOnly bool
	apply      func(*applier, proto.Message) Result
}

func anyReplicaHandler[P proto.Message](schema uint32, apply func(*applier, P) Result) handler {
	return handler{payloadType: reflect.TypeFor[P](), minSchema: schema, apply: func(a *applier, payload proto.Message) Result {
		return apply(a, payload.(P))
	}}
}

func leaderOnlyHandler[P proto.Message](schema uint32, apply func(*applier, P) Result) handler {
	h := anyReplicaHandler(schema, apply)
	h.leaderOnly = true
	return h
}

// handlerOf returns the handler of a command, and the command's payload.
func handlerOf(command *slimcppb.Command) (handler, proto.Message) {
	message := command.ProtoReflect()
	payload := message.Get(message.WhichOneof(message.Descriptor().Oneofs().ByName("payload"))).Message().Interface()
	if at := slices.IndexFunc(handlers, func(h handler) bool { return h.payloadType == reflect.TypeOf(payload) }); at >= 0 {
		return handlers[at], payload
	}
	return handler{apply: func(*applier, proto.Message) Result { return Result{Err: ErrUnknownCommand} }}, payload
}
