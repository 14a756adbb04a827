// Package routewait delays the first messages of a session until its routes are set (protocol H14).
//
// A client announces its name, and calls at once. Its request finds the server, but the reply may get
// to a node ahead of the client's route, and is then lost. The client retries only after its interval,
// which is up to 90 s. So the sidecar that accepts the link buffers the request, and queries the
// leader:
//
//	  0 ms  A client in Berlin starts, and sends a discovery request.
//	 10 ms  The hub's sidecar knows no route to that client. It keeps the request, and sends a query.
//	 50 ms  The leader has the announcement, and sends the routes.
//	150 ms  The last site has acknowledged its route. The leader confirms the query.
//	190 ms  The request goes on.
//
// A name is "new" while some node may still lack its route. The sidecar also queries each name that its
// node announces or gets a route for. So a later request finds its name confirmed, and does not wait.
//
//	stage.go      the interface to the rest of the sidecar
//	queries.go    which names are new, and what the leader has yet to answer
//	handshake.go  which messages begin a session
//	waits.go      decides which of them wait, and what becomes of retries
//	restored.go   delays the first messages of a restored session, which has no handshake
//	closing.go    which closed channels could still mislead a request
//	callers.go    which routes of withdrawn names stay, since their client may be back
//	conn.go       takes delayed messages out of a link, and puts them back; drops what package echoes finds
package routewait
