// Package wire holds the generated code of the messages between an application and its node.
package wire
