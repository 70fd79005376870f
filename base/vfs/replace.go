package vfs

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Replace gives a file of the machine new contents atomically and durably: a reader, also after a crash, finds the old file or the
// whole new one. It is WriteTemp followed by Install.
func Replace(path string, mode fs.FileMode, fill func(*os.File) error) error {
	temp, err := WriteTemp(filepath.Dir(path), filepath.Base(path)+".*.tmp", mode, fill)
	if err != nil {
		return err
	}
	return Install(temp, path)
}

// ReplaceText does what Replace does with a text.
func ReplaceText(path, text string, mode fs.FileMode) error {
	return Replace(path, mode, func(f *os.File) error {
		_, err := f.WriteString(text)
		return err
	})
}

// WriteTemp creates a file in dir, lets fill write it, fsyncs it and returns its path. Its name is pattern with random letters for the
// asterisk; the umask applies to mode. fill may also read the file, and change its mode and owner. After an error there is no file.
func WriteTemp(dir, pattern string, mode fs.FileMode, fill func(*os.File) error) (temp string, err error) {
	const letters = 10
	temp = filepath.Join(dir, strings.Replace(pattern, "*", rand.Text()[:letters], 1))
	f, err := os.OpenFile(temp, os.O_RDWR|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return "", err
	}
	err = fill(f)
	if err == nil {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err != nil {
		_ = os.Remove(temp) // the first error is the one to report
		return "", err
	}
	return temp, nil
}

// Install renames a file that is on the disk to path, and fsyncs the directory. If it cannot rename the file, it removes it.
func Install(temp, path string) error {
	if err := os.Rename(temp, path); err != nil {
		_ = os.Remove(temp) // the first error is the one to report
		return err
	}
	err := OS{}.SyncDir(filepath.Dir(path))
	if errors.Is(err, fs.ErrPermission) {
		return nil // a directory that may be written but not read cannot be fsynced
	}
	return err
}
