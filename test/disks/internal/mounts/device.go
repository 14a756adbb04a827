package mounts

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
)

const (
	blockBytes = 4096
	// deviceBytes is enough for btrfs. The image is a sparse file.
	deviceBytes = 256 << 20
)

// FileSystem is a kind of file system.
type FileSystem string

// The file systems of a Device.
const (
	// Ext4 returns a block with a flipped bit as it is.
	Ext4 FileSystem = "ext4"
	// Btrfs has checksums, and fails the read of such a block with EIO.
	Btrfs FileSystem = "btrfs"
)

// Check returns ErrUnsupported unless this machine has loop devices, and can make and mount the file system.
func (f FileSystem) Check() error {
	if _, err := os.Stat("/dev/loop-control"); err != nil {
		return fmt.Errorf("%w: it has no loop devices", ErrUnsupported)
	}
	if _, err := exec.LookPath("mkfs." + string(f)); err != nil {
		return fmt.Errorf("%w: it has no mkfs.%s", ErrUnsupported, f)
	}
	known, _ := os.ReadFile("/proc/filesystems") // Without the file, only a module can tell.
	if !bytes.Contains(known, []byte("\t"+f+"\n")) && run("modinfo", string(f)) != nil {
		return fmt.Errorf("%w: its kernel has no %s", ErrUnsupported, f)
	}
	return nil
}

// Device is a file system in an image file.
type Device struct {
	fileSystem    FileSystem
	image, folder string
	isMounted     bool
}

// NewDevice creates an image, and mounts it on a folder. The caller must call Unmount.
func NewDevice(fileSystem FileSystem, image, folder string) (*Device, error) {
	if err := errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, deviceBytes)); err != nil {
		return nil, err
	}
	blockFlag := map[FileSystem]string{Ext4: "-b", Btrfs: "--sectorsize"}[fileSystem]
	if err := run("mkfs."+string(fileSystem), "-q", blockFlag, fmt.Sprint(blockBytes), image); err != nil {
		return nil, err
	}
	d := &Device{fileSystem: fileSystem, image: image, folder: folder}
	return d, d.mount()
}

func (d *Device) mount() error {
	options := "loop"
	if d.fileSystem == Btrfs {
		options += ",max_inline=0" // Otherwise a small file is a part of the file system's own tree.
	}
	err := run("mount", "-t", string(d.fileSystem), "-o", options, d.image, d.folder)
	d.isMounted = err == nil
	return err
}

// Unmount unmounts the file system, which also detaches its loop device. No file may be open there.
func (d *Device) Unmount() error {
	if !d.isMounted {
		return nil
	}
	err := run("umount", d.folder)
	d.isMounted = err != nil
	return err
}

// Remount empties the kernel's cache of the file system, as a reboot does.
func (d *Device) Remount() error {
	if err := d.Unmount(); err != nil {
		return err
	}
	return d.mount()
}

// Flip flips a bit of a text on the device, in each block of a file that has the text. The kernel's cache
// keeps the good bytes. It finds the blocks by their content, so it works alike on any file system.
func (d *Device) Flip(path, text string) error {
	if err := run("sync", "--file-system", d.folder); err != nil {
		return err
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	wanted := slices.DeleteFunc(slices.Collect(slices.Chunk(content, blockBytes)), func(block []byte) bool {
		return !bytes.Contains(block, []byte(text))
	})
	image, err := os.OpenFile(d.image, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	flips, err := flipInBlocks(image, wanted, text)
	if err == nil && flips == 0 {
		err = fmt.Errorf("no block of %s on the device has %q", path, text)
	}
	return errors.Join(err, image.Close())
}

// flipInBlocks flips a bit of a text in each block of an image that begins like a wanted one, and counts them.
func flipInBlocks(image *os.File, wanted [][]byte, text string) (flips int, err error) {
	reader, block := bufio.NewReaderSize(image, 1<<20), make([]byte, blockBytes)
	for offset := 0; offset < deviceBytes; offset += blockBytes {
		if _, err := io.ReadFull(reader, block); err != nil {
			return flips, err
		}
		if !slices.ContainsFunc(wanted, func(start []byte) bool { return bytes.HasPrefix(block, start) }) {
			continue
		}
		at := bytes.Index(block, []byte(text))
		if _, err := image.WriteAt([]byte{block[at] ^ 1}, int64(offset+at)); err != nil {
			return flips, err
		}
		flips++
	}
	return flips, nil
}
