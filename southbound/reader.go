package southbound

import controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"

// spawnReader receives messages until the stream ends. Each call of receive runs in a new goroutine, to
// save memory: decoding doubles a goroutine's stack, and the runtime would not shrink it while the node
// sends nothing.
func (st *stream) spawnReader(receive func() bool) {
	st.service.running.Go(func() {
		if receive() {
			st.spawnReader(st.receiveNext)
		} else {
			close(st.readerDone)
		}
	})
}

// receiveFirst receives the registration request, and waits until it is answered. It returns false if
// the stream has ended.
func (st *stream) receiveFirst(first chan<- *controllerpb.ControlMessage) bool {
	// A node that reconnects may report names and links ahead of its registration (protocol A6). Those
	// messages are dropped: the node repeats its names after registering, and its lists of connections
	// and routes show the rest.
	var request *controllerpb.ControlMessage
	for notices := 0; notices == 0 || request.GetConfigCommand() != nil && notices <= maxEarlyNotices; notices++ {
		request = &controllerpb.ControlMessage{}
		if !st.receive(firstMessage{request, st.service.store}) {
			return false
		}
	}
	first <- request
	select {
	case <-st.registrationAnswered:
		return true
	case <-st.ctx.Done():
		return false
	}
}

// receiveNext receives and handles one message, or all chunks of a route list, which may have hundreds.
// It returns false if the stream has ended.
func (st *stream) receiveNext() bool {
	for {
		message := &controllerpb.ControlMessage{}
		if !st.receive(incomingMessage{message, st}) {
			return false
		}
		st.touchActivity(&st.activity.receivedAt)
		if st.currentState().phase != phaseDiscarding {
			st.handlingMessage.Store(true)
			st.handleMessage(message)
			st.handlingMessage.Store(false)
		}
		if list := message.GetRouteListResponse(); list == nil || list.GetDone() {
			return true
		}
	}
}

// receive reads one message. On an error it ends the stream and returns false.
func (st *stream) receive(message any) bool {
	err := st.rpc.RecvMsg(message)
	if err != nil {
		st.logReceiveError(err)
		st.end(err)
	}
	return err == nil
}
