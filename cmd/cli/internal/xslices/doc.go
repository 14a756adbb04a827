// Package xslices has the two functions on slices that the standard library lacks.
package xslices
