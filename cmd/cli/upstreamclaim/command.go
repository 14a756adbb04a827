package upstreamclaim

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/internal/text/shell"
)

const (
	// syncOptionsKey is the annotation with Argo CD's options for one object, which commas separate.
	syncOptionsKey = "argocd.argoproj.io/sync-options"
	noPruning      = "Prune=false"
)

// NewCommand returns the command "check-upstream-claim".
func NewCommand() *cobra.Command {
	var copyName, credentials string
	command := &cobra.Command{
		Use:    "check-upstream-claim NAMESPACE CLAIM",
		Short:  "Fail if a sync of Argo CD would lose the database of upstream's chart",
		Hidden: true,
		Args:   cmdline.NamedArgs("NAMESPACE CLAIM"),
		RunE: func(command *cobra.Command, args []string) error {
			api, err := newAPIServer(command.Context(), credentials, args[0])
			if err != nil {
				return unknownError(err)
			}
			return check(command.Context(), api, args[1], copyName)
		},
	}
	command.Flags().StringVar(&copyName, "copy", "", "the `claim` to which the database must have been copied")
	command.Flags().StringVar(&credentials, "credentials", podCredentials, "`folder` with the files token and ca.crt")
	return command
}

// check returns an error if the claim exists, and Argo CD would prune it or its copy is missing. An empty
// copyName asks for no copy.
func check(ctx context.Context, api apiServer, name, copyName string) error {
	annotations, exists, err := api.claim(ctx, name)
	if err != nil || !exists {
		return unknownError(err)
	}
	options := strings.FieldsFunc(annotations[syncOptionsKey], func(r rune) bool { return r == ',' || r == ' ' })
	if !slices.Contains(options, noPruning) {
		// Argo CD's other options stay, but not another value for Prune.
		options = append(slices.DeleteFunc(options, func(option string) bool { return strings.HasPrefix(option, "Prune=") }), noPruning)
		annotation := syncOptionsKey + "=" + strings.Join(options, ",")
		return fmt.Errorf("this sync would prune upstream's database: first run: %s",
			shell.Command("kubectl annotate pvc %s %s --overwrite --namespace %s", name, annotation, api.namespace))
	}
	if copyName == "" {
		return nil
	}
	if _, exists, err = api.claim(ctx, copyName); err != nil || exists {
		return unknownError(err)
	}
	return fmt.Errorf("the replicas would start without upstream's segments and secrets: "+
		"copy the claim %s to %s, or set persistence.startEmpty=true", name, copyName)
}

// unknownError explains a failure to ask Kubernetes. It returns nil for nil.
func unknownError(cause error) error {
	if cause == nil {
		return nil
	}
	return fmt.Errorf("cannot tell whether this sync would prune upstream's database: %w; "+
		"let this pod reach the API server, or set preflight=false if there is no such database", cause)
}
