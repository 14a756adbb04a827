// Package rig groups the helpers that the tests of several packages share.
package rig
