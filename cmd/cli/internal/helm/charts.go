package helm

import (
	"os"
	"path/filepath"

	"github.com/slim-cp/slim-cp/internal/text/shell"
)

// FindChart returns the path of a Helm chart that came with this program: in a checkout, or among the
// installed files. If there is no chart, as after "go install", it returns a placeholder and a sentence
// that explains the placeholder.
func FindChart(name string) (path, missing string) {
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

// InstallCommands returns the shell commands that install or update a Helm release and its Secret. They
// use server-side apply, which keeps no second copy of the keys in an annotation, and leaves an
// existing namespace unchanged.
func InstallCommands(namespace, secretFile, release, chart string, valuesFiles ...string) []string {
	helm := shell.Command("helm upgrade --install %s %s --namespace %s --wait", release, chart, namespace)
	for _, file := range valuesFiles {
		helm += shell.Command(" --values %s", file)
	}
	return []string{
		shell.Command("kubectl create namespace %s --dry-run=client -o yaml | kubectl apply --server-side -f -", namespace),
		shell.Command("kubectl apply --server-side --force-conflicts --namespace %s -f %s", namespace, secretFile),
		helm,
	}
}
