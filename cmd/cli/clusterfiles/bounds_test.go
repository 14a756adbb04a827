package clusterfiles

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// A linear run takes a fraction of a second, and a quadratic one many minutes.
func TestCostGrowsWithTheSizeOfTheSettings(t *testing.T) {
	suite.Long(t)
	const size = 200_000
	keys, names := &yaml.Node{Kind: yaml.MappingNode}, &yaml.Node{Kind: yaml.SequenceNode}
	for i := range size {
		word := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: fmt.Sprintf("key-%06d", i)}
		keys.Content, names.Content = append(keys.Content, word, word), append(names.Content, word)
	}
	done := make(chan int, 1)
	go func() {
		settings := merge(merge(nestUnderPath(names, "names"), keys), nestUnderPath(names, "names"))
		edited := merge(merge(nil, settings), keys)
		done <- len((&directory{}).editedKeys(edited, replicaFile{settings: nestUnderPath(names, "names")}))
	}()
	select {
	case got := <-done:
		if got != size {
			t.Errorf("%d keys are edited, want %d", got, size)
		}
	case <-time.After(time.Minute):
		t.Fatal("the merge and the comparison have not ended")
	}
}

func TestLongListOfListenersIsRefusedBeforeItIsMerged(t *testing.T) {
	withOperators(t)
	share(t, "southbound:\n"+strings.Repeat("  - {proxy_protocol: false}\n", maxListeners+1))
	wantRefusal(t, Request{}, "southbound", "at most 1000 listeners")
}

func TestPipeWithoutAWriterHoldsUpNoCommand(t *testing.T) {
	for _, name := range []string{SettingsFile, inventoryFile, "key-1", "replicas/cp-1/slim-cp.yaml", "operators/admin/" + InvitationsFile} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root := t.TempDir()
			_, err := Generate(t.Context(), root, Request{Hosts: []string{"cp-1"}})
			must.Succeed(t, err)
			must.Succeed(t, os.Remove(root+"/"+name))
			must.Succeed(t, syscall.Mkfifo(root+"/"+name, 0o600))
			_, err = Generate(t.Context(), root, Request{})
			wantTexts(t, fmt.Sprint(err), name, "no regular file")
			if strings.HasSuffix(name, InvitationsFile) {
				_, err = ReadInvitationDefaults(t.Context(), root+"/operators/admin")
				wantTexts(t, fmt.Sprint(err), name, "no regular file")
			}
		})
	}
}
