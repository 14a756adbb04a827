package config_test

import (
	"fmt"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

func TestOnlyAReplicaOnTheDefaultPortTakesTheDefaultSocket(t *testing.T) {
	listener := func(endpoint string) string { return fmt.Sprintf("{endpoint: %q, tls: {insecure: true}}", endpoint) }
	for _, c := range []struct {
		socket, northbound string
		opens              bool
	}{
		{config.DefaultLocalSocket, listener("0.0.0.0:50051"), true},
		{config.DefaultLocalSocket, "[" + listener("127.0.0.1:7000") + ", " + listener("[::1]:50051") + "]", true},
		{config.DefaultLocalSocket, listener("0.0.0.0:51051"), false},
		{config.DefaultLocalSocket, listener("unix:///run/north.sock"), false},
		{"/run/slim-cp//api.sock", listener("0.0.0.0:51051"), false},
		{"/run/slim-cp/staging.sock", listener("0.0.0.0:51051"), true},
	} {
		file := fmt.Sprintf("local_socket: \"unix://%s\"\nnorthbound: %s", c.socket, c.northbound)
		if err := must.Value(config.Parse("x.yaml", []byte(file))).CheckLocalSocket(); (err == nil) != c.opens {
			t.Errorf("%s: %v", file, err)
		}
	}
}
