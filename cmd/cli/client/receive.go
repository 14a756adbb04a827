package client

import (
	"errors"
	"io"

	"google.golang.org/grpc"
)

// Receive passes each message of a stream to handle, until the stream or handle returns an error.
func Receive[T any](stream grpc.ServerStreamingClient[T], handle func(*T) error) error {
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

// ReceiveEach blocks until it has read a stream to its end, and passes each entry to add. If err, the error
// of opening the stream, is not nil, it reads nothing.
func ReceiveEach[T any](stream grpc.ServerStreamingClient[T], err error, add func(*T)) error {
	if err == nil {
		err = Receive(stream, func(entry *T) error {
			add(entry)
			return nil
		})
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// ReceiveAll is ReceiveEach that returns the entries.
func ReceiveAll[T any](stream grpc.ServerStreamingClient[T], err error) (entries []*T, _ error) {
	if err := ReceiveEach(stream, err, func(entry *T) { entries = append(entries, entry) }); err != nil {
		return nil, err
	}
	return entries, nil
}
