package dial

import (
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/authority"
)

func TestSystemCAsCanBeLeftOut(t *testing.T) {
	ca := authority.New(t)
	config, err := TLSSettings{CAFile: ca.CA(), IncludeSystemCAPool: new(false)}.Config(t.Context(), new([]string))
	if err != nil {
		t.Fatal(err)
	}
	if !config.RootCAs.Equal(ca.Trust().RootCAs) {
		t.Error("the trusted CAs are not those of the file")
	}
}
