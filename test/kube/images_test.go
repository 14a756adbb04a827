//go:build kube

package kube_test

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/cmd/cli/site"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// importImage makes an image like the product's, which has no shell and no tar, from programs and their libraries.
func importImage(t *testing.T, name, entrypoint string, programs ...string) {
	t.Helper()
	files := t.TempDir()
	for _, program := range programs {
		run(t, "install", "-D", "--target-directory", files+"/usr/local/bin", program)
	}
	copyLibraries(t, files, programs...)
	importFolder(t, name, files, `"Env": ["PATH=/usr/local/bin"], "Entrypoint": `+entrypoint)
}

// nodeProgram takes the arguments of upstream's program, and runs the node that the bindings contain.
const nodeProgram = `#!/python/bin/python
import runpy, sys
sys.argv.remove("--config")
runpy.run_path("/slim_node.py")
`

// importNodeImage makes a stand-in for upstream's image. Like that one, it has /slim and no shell.
func importNodeImage(t *testing.T) {
	t.Helper()
	var values struct{ Node struct{ Image string } }
	must.Succeed(t, yaml.Unmarshal([]byte(read(t, root+"/deploy/helm/slim-site/values.yaml")), &values))
	if values.Node.Image != site.NodeImage {
		t.Fatalf("the chart asks for the image %s, but upstream's is %s", values.Node.Image, site.NodeImage)
	}
	paths := strings.Fields(run(t, python, "-c", "import sysconfig; print(sysconfig.get_path('stdlib'), sysconfig.get_path('purelib'))"))
	standard, bindings := paths[0], paths[1]+"/slim_bindings"

	files := t.TempDir()
	modules := files + "/python/lib/" + filepath.Base(standard)
	run(t, "install", "-D", python, files+"/python/bin/python")
	must.Succeed(t, os.MkdirAll(modules, 0o755))
	run(t, "bash", "-eo", "pipefail", "-c", `tar -C "$1" -c --exclude={site-packages,test,'config-*','*.opt-?.pyc'} . | tar -C "$2" -x`, "-", standard, modules)
	run(t, "cp", "-r", bindings, modules)
	run(t, "cp", nodeScript, files)
	must.Succeed(t, os.Chmod(write(t, files, "slim", nodeProgram), 0o755))
	folders := copyLibraries(t, files, append(strings.Fields(run(t, "find", modules, "-name", "*.so")), inProject(t, python))...)
	importFolder(t, site.NodeImage, files, fmt.Sprintf(`"Env": ["PYTHONHOME=/python", "LD_LIBRARY_PATH=%s"]`, strings.Join(folders, ":")))
}

// copyLibraries copies the libraries of some programs below a folder, and returns the directories that they are in.
func copyLibraries(t *testing.T, folder string, programs ...string) (directories []string) {
	t.Helper()
	listed, _ := try(append([]string{"ldd"}, programs...)...) // It fails for a static program.
	copied := map[string]bool{}
	for _, match := range regexp.MustCompile(`\s(/\S+) \(`).FindAllStringSubmatch(listed, -1) {
		library := filepath.Clean(match[1])
		if copied[library] || strings.HasPrefix(library, folder) {
			continue
		}
		run(t, "install", "-D", library, folder+library)
		if directory := filepath.Dir(library); !copied[directory] {
			copied[directory], directories = true, append(directories, directory)
		}
		copied[library] = true
	}
	return directories
}

// importFolder makes an image of one layer. The settings are JSON fields of its configuration.
func importFolder(t *testing.T, name, files, settings string) {
	t.Helper()
	folder := t.TempDir()
	run(t, "tar", "--create", "--mode", "a+rX", "--file", folder+"/layer", "--directory", files, ".")
	write(t, folder, "config", fmt.Sprintf(`{"os": "linux", "architecture": %q, "rootfs": {"type": "layers", "diff_ids": ["sha256:%x"]},
		"config": {"User": "65532:65532", %s}}`, runtime.GOARCH, sha256.Sum256([]byte(read(t, folder+"/layer"))), settings))
	write(t, folder, "manifest.json", fmt.Sprintf(`[{"RepoTags": [%q], "Config": "config", "Layers": ["layer"]}]`, name))
	run(t, "tar", "--create", "--file", folder+"/image", "--directory", folder, "manifest.json", "config", "layer")
	run(t, "ctr", "--namespace", "k8s.io", "images", "import", folder+"/image")
}
