package cli

import (
	"errors"
	"io"

	"google.golang.org/grpc"
)

// receive passes each message of a stream to handle, until the stream or handle returns an error.
func receive[T any](stream grpc.ServerStreamingClient[T], handle func(*T) error) error {
	for {
		message, err := stream.Recv()
		if err == nil {
			err = handle(message)
		}
		if err != nil {
			return err
		}
	}
}

// receiveEach blocks until it has read a stream to its end, and passes each entry to add. If err, the error
// of opening the stream, is not nil, it reads nothing.
func receiveEach[T any](stream grpc.ServerStreamingClient[T], err error, add func(*T)) error {
	if err == nil {
		err = receive(stream, func(entry *T) error {
			add(entry)
			return nil
		})
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// receiveAll is receiveEach that returns the entries.
func receiveAll[T any](stream grpc.ServerStreamingClient[T], err error) (entries []*T, _ error) {
	if err := receiveEach(stream, err, func(entry *T) { entries = append(entries, entry) }); err != nil {
		return nil, err
	}
	return entries, nil
}
