package operator

import (
	"os"
	"path/filepath"
)

// findChart returns the path of a Helm chart that came with this program: in a checkout, or among the
// installed files. If there is none, as after "go install", it returns a placeholder and says what that stands for.
func findChart(name string) (path, missing string) {
	if program, err := os.Executable(); err == nil {
		for _, folder := range []string{"deploy/helm", "share/doc/slim-cp/deploy/helm"} {
			path = filepath.Join(program, "..", "..", folder, name)
			if _, err := os.Stat(filepath.Join(path, "Chart.yaml")); err == nil {
				return path, ""
			}
		}
	}
	return "CHART", "CHART is the file " + name + "-VERSION.tgz of a release, or deploy/helm/" + name + " in a checkout."
}

// installCommands install a release with its Secret, or bring both up to date. A server-side apply keeps no
// second copy of the keys in an annotation. It also leaves alone a namespace that exists.
func installCommands(namespace, secretFile, release, chart string, valuesFiles ...string) []string {
	helm := "helm upgrade --install " + release + " " + shellWord(chart) + " --namespace " + namespace + " --wait"
	for _, file := range valuesFiles {
		helm += " --values " + shellWord(file)
	}
	return []string{
		"kubectl create namespace " + namespace + " --dry-run=client -o yaml | kubectl apply --server-side -f -",
		"kubectl apply --server-side --force-conflicts --namespace " + namespace + " -f " + shellWord(secretFile),
		helm,
	}
}
