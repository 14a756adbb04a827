// Package bubble lets the fake time of a synctest bubble pass.
package bubble
