package clusterfiles

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// These are the files by which a cluster in Kubernetes is installed.
const (
	SecretFile    = "secret.yaml"
	ValuesFile    = "values.yaml"
	OwnValuesFile = "own-values.yaml"
)

const (
	// podsFolder has the files of the Secret, which all pods share. Each pod mounts the whole Secret,
	// so a key per pod would hide nothing from the other pods. With one key for all, further pods need
	// no new file.
	podsFolder = replicasFolder + "/pods"
	// podKeysDir is the path at which a pod mounts the Secret.
	podKeysDir = "/keys"
)

// chartKeys are the keys of a replica's settings that the Helm chart sets for each pod.
var chartKeys = slices.Concat(perReplicaKeys, []string{"cluster.data_dir", "cluster.endpoint", "cluster.join", "admin.endpoint", "admin.enabled"})

// updateChartFiles writes the Secret and the Helm values, from the settings that a replica on a machine
// would get.
func (d *directory) updateChartFiles(ctx context.Context, settings *yaml.Node, from sources, renew bool) error {
	if err := d.refuseChartKeys(from.shared, settings); err != nil {
		return err
	}
	d.warnOfLiteralSecrets(from.shared)
	if !d.has(OwnValuesFile) {
		if err := d.addSource(OwnValuesFile); err != nil {
			return err
		}
	}
	placement := d.inventory.Kubernetes
	everyPod := "*." + placement.podDomain()
	names, err := d.updateKeys(ctx, keyFolder{
		path: podsFolder, subject: Workload, peerHosts: []string{everyPod},
		serverHosts: []string{placement.serviceHost(), placement.serviceHost() + ".cluster.local", everyPod},
	}, from, renew)
	if err != nil {
		return err
	}
	secret, err := d.renderSecret(ctx, names)
	if err != nil {
		return err
	}
	values, err := d.renderHelmValues(settings, secret)
	if err != nil {
		return err
	}
	return cmp.Or(d.putChartFile(ctx, file{SecretFile, secret}), d.putChartFile(ctx, file{ValuesFile, values}))
}

// refuseChartKeys refuses shared settings that do not work with the Helm chart: keys that the chart
// sets itself, cluster.tls.peer_identity, and ports that its Services would not forward to.
func (d *directory) refuseChartKeys(shared, settings *yaml.Node) error {
	for _, key := range chartKeys {
		if lookUp(shared, strings.Split(key, ".")...) != nil {
			return fmt.Errorf("%s: the chart sets %s: take it out", d.path(SettingsFile), key)
		}
	}
	if textAt(settings, "cluster", "tls", "peer_identity", "mode") != "off" {
		return fmt.Errorf("%s: the pods share one certificate, so cluster.tls.peer_identity cannot tell them apart: take it out", d.path(SettingsFile))
	}
	for _, section := range []string{"northbound", "southbound"} {
		// checkSettings has verified that the section has a listener.
		if endpoint := textAt(listItems(lookUp(settings, section))[0], "endpoint"); !strings.HasSuffix(endpoint, ":"+defaultPorts[section]) {
			return fmt.Errorf("%s: in Kubernetes %s.endpoint keeps the port %s: take it out; %s",
				d.path(SettingsFile), section, defaultPorts[section], lowPortForPods)
		}
	}
	return nil
}

// putChartFile writes the Secret or the values for the Helm chart. It fails if the user has edited the
// file, since leaving that file alone would keep the old roles or keys in all pods, whatever the run
// prints.
func (d *directory) putChartFile(ctx context.Context, wanted file) error {
	stays, err := d.putUnlessEdited(ctx, wanted)
	if stays {
		return fmt.Errorf("%s was edited: move values into %s, settings into %s and certificates into %s; then delete it, and run this command again",
			d.path(wanted.name), OwnValuesFile, SettingsFile, podsFolder)
	}
	return err
}

// renderSecret renders the Kubernetes Secret that contains the named files. It uses the content that each
// file will have after this run, including any edits by the user.
func (d *directory) renderSecret(ctx context.Context, names []string) ([]byte, error) {
	data := map[string]string{}
	for _, name := range names {
		content, err := d.read(ctx, name)
		if err != nil {
			return nil, err
		}
		data[path.Base(name)] = base64.StdEncoding.EncodeToString(normalizeText(content))
	}
	return render(SecretFile, map[string]any{"Namespace": d.inventory.Kubernetes.Namespace, "Data": data})
}

func (d *directory) renderHelmValues(settings *yaml.Node, secret []byte) ([]byte, error) {
	settings = merge(nil, settings)
	for _, key := range chartKeys {
		deletion := nestUnderPath(&yaml.Node{Kind: yaml.ScalarNode, Value: "delete"}, patchKey)
		merge(settings, nestUnderPath(deletion, strings.Split(key, ".")...))
	}
	escapeForHelm(settings)
	var config bytes.Buffer
	encoder := yaml.NewEncoder(&config)
	encoder.SetIndent(2)
	if err := cmp.Or(encoder.Encode(nestUnderPath(settings, "config")), encoder.Close()); err != nil {
		return nil, fmt.Errorf("%s: %w", d.path(SettingsFile), err)
	}
	// Split the image at its last colon. The chart joins both parts with a colon, so this also works
	// for an image with a digest.
	repository, tag := d.inventory.Kubernetes.Image, ""
	if at := strings.LastIndex(repository, ":"); at > strings.LastIndex(repository, "/") {
		repository, tag = repository[:at], repository[at+1:]
	}
	return render(ValuesFile, map[string]any{
		"Pods": len(d.inventory.Replicas), "Repository": repository, "Tag": tag, "Published": len(d.inventory.Addresses) > 0,
		"SecretSum": digest(secret), "MountedAt": podKeysDir, "Config": config.String(),
	})
}

// helmBooleans are the words besides true and false that Helm's YAML parser reads as booleans.
var helmBooleans = []string{"y", "yes", "on", "n", "no", "off"}

// escapeForHelm quotes and escapes the values of a YAML tree so that Helm leaves them unchanged. Helm
// would turn the mode off into false, and the chart runs the strings in its value "config" as
// templates.
func escapeForHelm(node *yaml.Node) {
	node.Value = strings.ReplaceAll(node.Value, "{{", "{{`{{`}}")
	if slices.Contains(helmBooleans, strings.ToLower(node.Value)) {
		node.Style = yaml.DoubleQuotedStyle
	}
	for _, child := range node.Content {
		escapeForHelm(child)
	}
}
