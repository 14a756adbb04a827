package fsm

import (
	"reflect"
	"slices"

	"google.golang.org/protobuf/proto"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const anySchema = 0

// handlers has a row for each command of an initialised cluster: who may decide it, the
// schema before which it is refused, and what applies it.
var handlers = []handler{
	byAnybody(anySchema, (*applier).registerNode),
	byAnybody(anySchema, (*applier).sessionLost),
	byAnybody(WitnessSchema, (*applier).holdSession),
	byAnybody(anySchema, (*applier).deregisterNode),
	byLeader(anySchema, (*applier).departNode),
	byLeader(FlowSchema, (*applier).avoidLinks),
	byLeader(WitnessSchema, (*applier).markAway),
	byAnybody(FlowSchema, (*applier).drainNode),
	byLeader(FlowSchema, (*applier).moveLink),
	byAnybody(BypassSchema, (*applier).stepAside),
	byLeader(BypassSchema, (*applier).setAside),
	byLeader(DuplicateSchema, (*applier).markSessions),
	byLeader(DuplicateSchema, (*applier).passCommands),
	byLeader(WitnessSchema, (*applier).setSiblingFaults),
	byLeader(WitnessSchema, (*applier).released),
	byAnybody(anySchema, (*applier).forgetNode),
	byAnybody(anySchema, (*applier).forgetGroup),
	byLeader(FlowSchema, (*applier).markReplica),
	byLeader(anySchema, (*applier).nodeLeft),
	byAnybody(anySchema, (*applier).announce),
	byAnybody(anySchema, (*applier).claimLink),
	byLeader(anySchema, (*applier).nodeReconciled),
	byLeader(anySchema, (*applier).observed),
	byLeader(anySchema, (*applier).replaceLink),
	byLeader(anySchema, (*applier).purgeTombstones),
	byAnybody(anySchema, (*applier).leaderStarted),
	byAnybody(anySchema, (*applier).setFleetConfig),
	byLeader(anySchema, (*applier).setRenderedSegments),
	byAnybody(anySchema, (*applier).addSegment),
	byAnybody(anySchema, (*applier).removeSegment),
	byAnybody(anySchema, (*applier).addEdge),
	byAnybody(anySchema, (*applier).removeEdge),
	byAnybody(anySchema, (*applier).addGroup),
	byAnybody(anySchema, (*applier).removeGroup),
	byAnybody(WitnessSchema, (*applier).evict),
	byAnybody(anySchema, (*applier).endEviction),
	byAnybody(anySchema, (*applier).invite),
	byAnybody(anySchema, (*applier).revoke),
	byAnybody(anySchema, (*applier).redeem),
	byAnybody(WitnessSchema, (*applier).noteLockouts),
	byAnybody(ImportSchema, (*applier).importDatabase),
	byLeader(anySchema, (*applier).expireNodes),
	byAnybody(anySchema, (*applier).recordReplica),
	byLeader(anySchema, (*applier).removeReplica),
	byAnybody(anySchema, (*applier).allowReplica),
	byLeader(anySchema, (*applier).encryptSecrets),
	byLeader(anySchema, (*applier).holdReplica),
	byAnybody(anySchema, (*applier).finalizeUpgrade),
	byLeader(anySchema, (*applier).probe),
	byLeader(WitnessSchema, (*applier).setClockBack),
	byLeader(WitnessSchema, (*applier).setNameLimit),
	byLeader(anySchema, (*applier).makeLinks),
	byLeader(anySchema, (*applier).askCheckpoint),
	byAnybody(anySchema, (*applier).note),
}

type handler struct {
	payload reflect.Type
	schema  uint32
	// leadersWork is set if only a leadership may decide the command, so that it must
	// carry a term (protocol C14).
	leadersWork bool
	apply       func(*applier, proto.Message) Result
}

func byAnybody[P proto.Message](schema uint32, apply func(*applier, P) Result) handler {
	return handler{payload: reflect.TypeFor[P](), schema: schema, apply: func(a *applier, payload proto.Message) Result {
		return apply(a, payload.(P))
	}}
}

func byLeader[P proto.Message](schema uint32, apply func(*applier, P) Result) handler {
	h := byAnybody(schema, apply)
	h.leadersWork = true
	return h
}

// handlerOf returns the row of a command, and the command's payload.
func handlerOf(command *slimcppb.Command) (handler, proto.Message) {
	message := command.ProtoReflect()
	payload := message.Get(message.WhichOneof(message.Descriptor().Oneofs().ByName("payload"))).Message().Interface()
	if at := slices.IndexFunc(handlers, func(h handler) bool { return h.payload == reflect.TypeOf(payload) }); at >= 0 {
		return handlers[at], payload
	}
	return handler{apply: func(*applier, proto.Message) Result { return Result{Err: ErrUnknownCommand} }}, payload
}
