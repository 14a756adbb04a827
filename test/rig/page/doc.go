// Package page reads the code blocks of the documentation, so that tests can run them.
package page
