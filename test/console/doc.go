// Package console tests the console in a real browser. The Go tests start replicas and
// fleets; browser.mjs drives Chromium. "make console" runs them.
package console
