package join

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/slim-cp/slim-cp/cmd/cli/site"
)

// This file lets a repeated "group join" keep the settings of the earlier one.

// tunnelSetting is recorded like a flag. It follows from the proxy variables, which a later shell may lack.
const tunnelSetting = "tunnel"

// flagsOfOneRun say how to join, and are no settings of the site.
var flagsOfOneRun = []string{"dir", "force", "via", "unset"}

// keepEarlierFlags gives each flag that this run lacks the value that it had in the earlier run with the
// same invitation. With --force, only this run's flags count.
func (j *groupJoin) keepEarlierFlags(ctx context.Context, draft string) (err error) {
	if _, err := os.Lstat(draft); err != nil || j.force {
		return nil //nolint:nilerr // The run is no repetition.
	}
	if j.earlier, err = site.ReadFlags(ctx, j.Dir); err != nil {
		return fmt.Errorf("%w; --force takes only the flags that you give", err)
	}
	return j.takeOverEarlierFlags()
}

// takeOverEarlierFlags sets the flags in j.earlier that this run lacks.
func (j *groupJoin) takeOverEarlierFlags() error {
	for _, name := range slices.Sorted(maps.Keys(j.earlier)) {
		flag := j.settings.Lookup(name)
		isDefaultID := name == "node-id" && j.earlier[name] == hostLabel()
		if flag == nil || flag.Changed || isDefaultID || slices.Contains(flagsOfOneRun, name) {
			continue
		}
		if err := j.settings.Set(name, j.earlier[name]); err != nil {
			return fmt.Errorf("the earlier join's --%s: %w", name, err)
		}
		j.keptFlags = append(j.keptFlags, "--"+name)
	}
	return nil
}

// keptFlagsText names the flags that were kept, and says how to drop them.
func (j *groupJoin) keptFlagsText() string {
	return "kept from the earlier join: " + strings.Join(j.keptFlags, ", ") + "; --force takes only the flags that you give"
}

// earlierFlagsHint names the recorded flags of the directory that this run lacks, and that --force would drop.
func (j *groupJoin) earlierFlagsHint() string {
	earlier, _ := site.ReadFlags(context.Background(), j.Dir) // Without them there is no hint.
	var lacking []string
	for _, name := range slices.Sorted(maps.Keys(earlier)) {
		if flag := j.settings.Lookup(name); flag != nil && !flag.Changed && (name != "node-id" || earlier[name] != hostLabel()) {
			lacking = append(lacking, "--"+name+"="+earlier[name])
		}
	}
	if len(lacking) == 0 {
		return ""
	}
	return " with the earlier flags that you want to keep: " + strings.Join(lacking, " ")
}

// checkKeepsSettings refuses to drop settings from files whose flags were not recorded.
func (j *groupJoin) checkKeepsSettings(ctx context.Context) error {
	if j.earlier != nil || j.force {
		return nil
	}
	if err := j.CheckKeepsSettings(ctx); err != nil {
		return fmt.Errorf("%w: repeat its flags, or add --force", err)
	}
	return nil
}

// flagsToRecord returns the settings among the flags of this run. Paths are absolute, and the node's id
// does not follow a later change of the host's name.
func (j *groupJoin) flagsToRecord() site.Flags {
	recorded := site.Flags{}
	j.settings.VisitAll(func(flag *pflag.Flag) {
		isSetting := !slices.Contains(flagsOfOneRun, flag.Name)
		if isSetting && (flag.Changed && flag.Value.String() != flag.DefValue || flag.Name == "node-id" && !j.Kubernetes) {
			recorded[flag.Name] = flag.Value.String()
		}
	})
	if j.Tunnel && !j.LowLatency {
		recorded[tunnelSetting] = "true"
	}
	return recorded
}
