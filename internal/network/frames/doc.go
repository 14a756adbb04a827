// Package frames scans the HTTP/2 frames (RFC 9113) in a byte stream, however the stream is split into reads.
//
// It is the sidecar's only frame scanner. It buffers no payload, rejects nothing, and does not
// interpret the frames. Say that a DATA frame with five bytes arrives in reads of 4, 7 and 3 bytes:
//
//	read 1   Head     4 bytes, and the header is not whole yet
//	read 2   Head     5 bytes, and now it is
//	         Payload  2 bytes
//	read 3   Payload  3 bytes, which end the frame
package frames
