package southbound

import (
	"errors"
	"io"
	"strconv"
	"testing"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

func TestFirstCommandFailsIfALaterPartDoes(t *testing.T) {
	first := &firstAnswerFuture{partsLeft: 2}
	first.completePart(Answer{Ack: &controllerpb.ConfigurationCommandAck{}})
	first.completePart(Answer{Err: io.EOF})
	if !errors.Is(first.answer.Err, io.EOF) {
		t.Errorf("the answer is %+v", first.answer)
	}
}

func TestFirstCommandOfManyLinksFitsTheOutbox(t *testing.T) {
	command := &controllerpb.ConfigurationCommand{}
	for i := range 2 * outboxMessages {
		command.ConnectionsToCreate = append(command.ConnectionsToCreate, &controllerpb.Connection{LinkId: strconv.Itoa(i)})
	}
	messages, dials := splitFirstCommand(command), 0
	for _, message := range messages {
		dials += len(message.GetConfigCommand().GetConnectionsToCreate())
	}
	if len(messages) >= outboxMessages || dials != 2*outboxMessages {
		t.Errorf("%d messages with %d dials", len(messages), dials)
	}
}
