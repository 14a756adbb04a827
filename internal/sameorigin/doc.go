// Package sameorigin tells the requests of a server's own pages from those that a browser makes for
// other sites. The admin listener and the console's proxy refuse the latter.
package sameorigin
