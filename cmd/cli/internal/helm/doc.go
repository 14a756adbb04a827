// Package helm finds the Helm charts that came with the program, and writes the commands that install them.
package helm
