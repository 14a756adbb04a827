// Package slot keeps the driver's central rule: a node has one request in flight (protocol C1).
//
// Nobody takes or frees the slot by hand. Each pass of a driver and each [Request] ends with a [Next],
// which describes the next action, and [Slot.Execute] carries that out. So a handler cannot forget the
// slot and leave its node without commands. This example reads a node's two lists, each with its own
// handler, and has its links compared afterwards:
//
//	return slot.Send(slot.Request{
//		Calls: []slot.Call{
//			{Call: southbound.Call{ListConnections: true}, Handle: onConnections},
//			{Call: southbound.Call{ListRoutes: true}, Handle: onRoutes},
//		},
//		Then: func() slot.Next { return slot.Done(slot.Links) },
//	})
//
// A handler gets only answers. The slot deals with everything else (protocol C9):
//
//	What happens                       The slot            Then
//	the request does not get through   is freed            the lists are read after a second
//	the request fails                  is freed            the lists are read after a back-off
//	the request times out              stays taken         one pair of lists probes the node
//	the answer comes after that        is freed            the lists are read at once
//	the node does not answer for long  stays taken         the node is recorded as silent
//	a proposal is not committed        is freed            the lists are read after a second
//
// Read next.go first, then slot.go. failures.go and silence.go have the rows of this table.
package slot
