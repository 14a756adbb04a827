// Package consoleproxy shows a cluster's console to a browser that has no credentials. It listens on
// loopback, and forwards requests to the admin listeners of the replicas with the credentials of the
// user who runs it.
//
// Whoever can use the proxy reads the console as that user, so it serves only these requests:
//
//   - The path begins with a random secret, as in http://127.0.0.1:41234/SECRET/api/map. That keeps out
//     the other users of the machine, and web pages. A cookie would not do: a browser sends it to every
//     port of 127.0.0.1, and so to the server of any other user.
//   - The Host header names loopback, and data goes only to the console's own page. A website that has
//     learnt the secret thus gets nothing by DNS rebinding or by a request from its own page.
//   - The rest of the path is a file or a query of the console. The proxy builds each forwarded request
//     from scratch, so nothing else on an admin listener can be reached.
//
// Every user can read the arguments of a process. So Launch does not give the browser the URL, but a
// private file that redirects to it.
package consoleproxy
