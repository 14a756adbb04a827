package northbound

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// domainUserAgents are the user agent prefixes of the tools that say "domain" for a group: this
// product's slimctl, and upstream's, which is the only tool known to use the gRPC library tonic.
var domainUserAgents = []string{"slimctl", "tonic/"}

// clientUsesDomains reports whether the calling tool uses the word "domain" for a group.
func clientUsesDomains(ctx context.Context) bool {
	return slices.ContainsFunc(metadata.ValueFromIncomingContext(ctx, "user-agent"), func(agent string) bool {
		return slices.ContainsFunc(domainUserAgents, func(prefix string) bool { return strings.HasPrefix(agent, prefix) })
	})
}

// wordsBeforeNames has the words in our texts that are followed by a name. The value is true if a list
// of names follows.
var wordsBeforeNames = map[string]bool{
	"group": false, "node": false, "segment": false,
	"groups": true, "nodes": true, "segments": true,
}

// replaceGroupWithDomain replaces "group" with "domain" in one of our texts, as slimctl expects. A group, node
// or segment may itself be named "group", so a word in the position of a name stays unchanged.
func replaceGroupWithDomain(text string) string {
	if !strings.Contains(text, "group") {
		return text
	}
	words := strings.Split(text, " ")
	name, list := false, false // name: the next word is a name; list: more names may follow it
	for i, word := range words {
		bare := strings.Trim(word, "(),;:")
		switch {
		case name:
			name = list && strings.HasSuffix(word, ",")
			continue
		case list && bare == "and":
			name, list = true, false
			continue
		}
		list, name = wordsBeforeNames[bare]
		name = name && bare == strings.TrimPrefix(word, "(") // no name follows a word that ends a clause
		if bare == "group" || bare == "groups" {
			words[i] = strings.Replace(word, "group", "domain", 1)
		}
	}
	return strings.Join(words, " ")
}

func rewordStatus(err error) error {
	answer, ok := status.FromError(err)
	if err == nil || !ok {
		return err
	}
	changed := answer.Proto()
	changed.Message = replaceGroupWithDomain(changed.GetMessage())
	return status.ErrorProto(changed)
}

// rewordResponse replaces "group" with "domain" in the texts of a response, in place. So no other call
// may share the response.
func rewordResponse(answer any) {
	change := func(lines []string) {
		for i, line := range lines {
			lines[i] = replaceGroupWithDomain(line)
		}
	}
	switch answer := answer.(type) {
	case *controlplanepb.LinkEntry:
		answer.StatusMsg = replaceGroupWithDomain(answer.GetStatusMsg())
	case *controlplanepb.RouteEntry:
		answer.StatusMsg = replaceGroupWithDomain(answer.GetStatusMsg())
	case *controlplanepb.AddTopologyLinkResponse:
		change(answer.GetWarnings())
	case *slimcppb.Explanation:
		change(answer.GetLines())
	case *slimcppb.ConvergenceResponse:
		change(answer.GetLines())
		change(answer.GetWarnings())
	}
}

// rewordUnary and rewordStream are interceptors that replace "group" with "domain" in responses and
// errors, for tools that use that word.
func rewordUnary(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	answer, err := handle(ctx, request)
	if !clientUsesDomains(ctx) {
		return answer, err
	}
	if err == nil {
		rewordResponse(answer)
	}
	return answer, rewordStatus(err)
}

func rewordStream(service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	if !clientUsesDomains(stream.Context()) {
		return handle(service, stream)
	}
	return rewordStatus(handle(service, &domainWordingStream{stream}))
}

// domainWordingStream is a server stream whose responses say "domain" for "group", as slimctl expects.
type domainWordingStream struct{ grpc.ServerStream }

func (s *domainWordingStream) SendMsg(answer any) error {
	rewordResponse(answer)
	return s.ServerStream.SendMsg(answer)
}
