// Package outbox keeps the messages that a linked site does not take yet, so that the hub's node never
// waits for one site (protocol H18).
//
// A node that waits for one receiver reads nothing more from the sender's link, and so holds up that
// sender's messages to all other sites. A Conn therefore gives the node flow-control credit by itself,
// and hands the messages on as the site's own credit and its line allow. Sessions take turns, and each
// keeps its order.
//
//	The outbox    The site takes            Then
//	has room      anything                  nothing is lost, and nobody else waits
//	is full       2 MiB in 4 s, or more     the node waits
//	is full       less                      the sender with most waiting loses the newest message of its largest session
//
// Pings and the other frames without messages overtake the outbox, so keepalives stay end to end. While
// nothing waits, the node's messages pass in the caller's buffer, and a link has no goroutine or buffer of its own.
//
//	conn.go      the connection, its state and its end
//	tosite.go    hands frames to the caller, straight from the node or out of the outbox
//	fromnode.go  reads the node, and decides what has to wait
//	tonode.go    passes the site's frames on, and exchanges their credit for the outbox's own
//	split.go     cuts a stream of frames so that others can be put in between
//	queue.go     the waiting messages of one link, and whose turn it is
//	session.go   those of one session, and of one sender
//	fifo.go      their bytes
//	drops.go     when a site is slow, and which message it loses
//	ranking.go   finds the largest sender and session
//	pool.go      the bounds, and which outbox has to shrink
package outbox
