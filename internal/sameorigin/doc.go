// Package sameorigin distinguishes the requests of a server's own pages from those that a browser makes
// for other web sites. The admin listener and the console's proxy reject the latter.
package sameorigin
