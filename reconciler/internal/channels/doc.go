// Package channels decides which routes of a channel may stay although they are not wanted
// (protocol N13).
//
// When a member leaves a channel, its node forgets how to delete its routes to the other members. Once
// those have left too, these routes are unwanted but undeletable, which this package calls surplus, and
// only a new link would remove them. A new link costs every application on it some messages. A surplus
// route usually costs nothing, because a channel's message takes every route, and a node drops a copy
// that nobody wants.
//
// So a Registry answers two questions. Is this name a channel's? Nodes do not say so. And does this
// surplus route make messages circle, or lead them where they must not go?
package channels
