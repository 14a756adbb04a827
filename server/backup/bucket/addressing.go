package bucket

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

// addressingOfProfile returns the addressing that a profile asks for at an endpoint: "host", "path", or "" for the default.
// An IP address cannot have a bucket's name before it. At Amazon the default is "host" for each name that allows it.
func addressingOfProfile(ctx context.Context, profile, endpoint string) (string, error) {
	path := profilesPath()
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // The library has emptied a pipe.
		return "", nil
	}
	content, _ := input.Read(ctx, path, input.Settings) // loadEnvironment has reported a file that is needed and unreadable.
	content, _ = input.DecodeCredential(content)
	switch style := addressingStyleIn(string(content), profile); style {
	case "", "auto":
	case "path":
		return "path", nil
	case "virtual":
		if parsed, err := parseEndpoint(endpoint); err == nil && net.ParseIP(parsed.Hostname()) == nil {
			return "host", nil
		}
	default:
		return "", fmt.Errorf("%s: profile %q: addressing_style %.40q: accepted are auto, path and virtual", path, profile, style)
	}
	return "", nil
}

// addressingStyleIn returns a profile's addressing_style in a file of profiles, or "". Amazon's library for Go drops that
// setting. It is indented below the key s3:
//
//	[profile prod]
//	s3 =
//	  addressing_style = virtual
func addressingStyleIn(profiles, profile string) (style string) {
	var isInProfile bool
	var parent string // the last key of the section itself
	var parentIndent int
	for line := range strings.Lines(profiles) {
		indent := len(line) - len(strings.TrimLeft(line, " \t"))
		if comment := strings.IndexAny(line, "#;"); comment >= 0 {
			line = line[:comment]
		}
		line = strings.TrimSpace(line)
		key, value, isSetting := strings.Cut(line, "=")
		key = strings.ToLower(strings.TrimSpace(key))
		switch {
		case strings.HasPrefix(line, "["):
			section := strings.Join(strings.Fields(strings.Trim(line, "[]")), " ")
			isInProfile, parent = section == "profile "+profile || section == "default" && profile == section, ""
		case !isSetting:
		case parent == "" || indent <= parentIndent:
			parent, parentIndent = key, indent
		case isInProfile && parent == "s3" && key == "addressing_style":
			style = strings.TrimSpace(value)
		}
	}
	return style
}
