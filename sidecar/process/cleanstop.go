package process

import (
	"os"
	"path/filepath"

	"github.com/slim-cp/slim-cp/internal/files/durable"
	"github.com/slim-cp/slim-cp/internal/files/filecall"
)

// cleanStopFile exists from a clean stop of the node until a replica has served the node again. It is a
// file because the sidecar stops too when their machine does.
const cleanStopFile = "clean-stop"

func (o Options) saveCleanStop(isClean bool) {
	path := filepath.Join(o.Dir, cleanStopFile)
	if err := filecall.Run(o.Dir, filecall.ShortTimeout, func() error {
		if isClean {
			return durable.WriteFile(path, nil)
		}
		return os.Remove(path)
	}); err != nil {
		o.Logger.Warn("cannot save whether the node was stopped cleanly", "error", err)
	}
}
