//go:build !unix

package migrate

import "os"

func locked(*os.File) bool { return false }
