package southbound

import controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"

// read receives until the stream ends. Each step runs in a new goroutine: decoding doubles a
// stack, and the runtime would not shrink it while the node is silent.
func (st *stream) read(receive func() bool) {
	st.service.running.Go(func() {
		if receive() {
			st.read(st.receiveNext)
		} else {
			close(st.unread)
		}
	})
}

// receiveFirst receives the registration request and waits for its answer. It is false when
// the stream has ended.
func (st *stream) receiveFirst(first chan<- *controllerpb.ControlMessage) bool {
	// A node that reconnects may send notices of names and links ahead of its registration
	// (protocol A6). They are dropped: it repeats its names, and its lists tell the rest.
	var request *controllerpb.ControlMessage
	for notices := 0; notices == 0 || request.GetConfigCommand() != nil && notices <= maxEarlyNotices; notices++ {
		request = &controllerpb.ControlMessage{}
		if !st.receive(opening{request, st.service.store}) {
			return false
		}
	}
	first <- request
	select {
	case <-st.answered:
		return true
	case <-st.ctx.Done():
		return false
	}
}

// receiveNext handles a message. It goes on while a route list is unfinished, since that may
// have hundreds of chunks. It is false when the stream has ended.
func (st *stream) receiveNext() bool {
	for {
		message := &controllerpb.ControlMessage{}
		if !st.receive(incoming{message, st}) {
			return false
		}
		st.noteMessage(&st.activity.received)
		if st.current().phase != phaseDiscarding {
			st.handling.Store(true)
			st.handle(message)
			st.handling.Store(false)
		}
		if list := message.GetRouteListResponse(); list == nil || list.GetDone() {
			return true
		}
	}
}

// receive ends the stream if it fails.
func (st *stream) receive(message any) bool {
	err := st.rpc.RecvMsg(message)
	if err != nil {
		st.receiveFailed(err)
		st.end(err)
	}
	return err == nil
}
