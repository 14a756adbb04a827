// Package s3stub is as much of S3 as slim-cp uses, in memory, for the tests that need only Go. It checks a
// request's key by its id alone. "make backup-test" runs against a real storage.
package s3stub
