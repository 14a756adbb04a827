// Package slimcppb has the messages and services that slim-cp adds to those of upstream.
package slimcppb
