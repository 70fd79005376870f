package container

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// Started as root, the entry point chooses a user, gives this user what the server needs, and becomes the user. It starts wherever one of
// the official images does:
//
//	Redis 7, Valkey   give all files below the working directory to user 999, and leave a Sentinel root
//	Redis 8           gives the data and the configuration file to user 999, where that user lacks access
//
// Unlike them it prefers the user who owns the data, so that a volume of Bitnami or a directory of the host keeps its owner. And it
// changes only what the server needs, because other programs may keep their files in the same volume.

// account is a user and a group.
type account struct{ user, group int }

// official is the account of the official images.
var official = account{999, 999}

// ownerOf returns the owner of a file, root if there is no such file.
func ownerOf(path string) account {
	info, err := os.Lstat(path)
	if err != nil {
		return account{}
	}
	owner := info.Sys().(*syscall.Stat_t)
	return account{int(owner.Uid), int(owner.Gid)}
}

// assume makes the account the real one of the process, by which access(2) judges. The effective user stays root.
func (a account) assume() error {
	if err := syscall.Setregid(a.group, -1); err != nil {
		return err
	}
	return syscall.Setreuid(a.user, -1)
}

// denied reports whether the assumed account lacks the permissions for a need. Changing an owner mends no other failure.
func denied(n need) bool { return errors.Is(syscall.Access(n.path, n.mode), syscall.EACCES) }

// chooseAccount assumes and returns the first account that can use the data directory, and that can reach the files outside of the working
// directory: the owner of the data in the working directory, the owner of that directory, the account of the official images, or the owner of
// the directory that dir names.
func chooseAccount(p *paths) (account, error) {
	ofData := ownerOf(".")
	for _, path := range usualData(".") {
		if owner := ownerOf(path); owner.user != 0 {
			ofData = owner
		}
	}
	outside := slices.DeleteFunc(slices.Clone(p.others), func(n need) bool { return inVolume(n.path) })
	var owners []account
	for _, a := range []account{ofData, ownerOf(".")} {
		if a.user == 0 {
			continue
		}
		if err := a.assume(); err != nil {
			return a, err
		}
		if ownerOf(".").user == 0 || a == ownerOf(".") || !denied(need{".", mayWrite | mayEnter}) {
			owners = append(owners, a)
		}
	}
	candidates := append(owners, official)
	if a := ownerOf(p.dir); a.user != 0 {
		candidates = append(candidates, a)
	}
	for _, a := range candidates {
		if err := a.assume(); err != nil || !slices.ContainsFunc(outside, denied) {
			return a, err
		}
	}
	return candidates[0], candidates[0].assume()
}

// inVolume reports whether a path is in the working directory, unless that is the root of the image. The server can change the links and
// the configuration in its volume, so nothing that they name outside of it may get another owner.
func inVolume(path string) bool {
	here, _ := syscall.Getwd() // has no links; "" contains nothing
	if !filepath.IsAbs(path) {
		path = filepath.Join(here, path)
	}
	dir, err := filepath.EvalSymlinks(filepath.Dir(path))
	if err != nil {
		return false
	}
	below, err := filepath.Rel(here, filepath.Join(dir, filepath.Base(path)))
	return err == nil && here != "/" && filepath.IsLocal(below)
}

// give makes the account the owner of a file, and adds the permissions that its owner lacks for a need. It follows no symbolic link.
func (a account) give(n need) error {
	info, err := os.Lstat(n.path)
	if err != nil || info.Mode()&fs.ModeSymlink != 0 {
		return nil // the server reports a file that it misses or cannot open
	}
	const ownerShift = 6
	if mode := info.Mode() | fs.FileMode(n.mode<<ownerShift); mode != info.Mode() {
		_ = os.Chmod(n.path, mode) // as above
	}
	if ownerOf(n.path).user == a.user {
		return nil
	}
	return os.Lchown(n.path, a.user, a.group)
}

// needOf returns the access that a server may need to a file in its volume.
func needOf(path string) need {
	switch info, err := os.Stat(path); {
	case err == nil && info.IsDir():
		return need{path, mayRead | mayWrite | mayEnter}
	case filepath.Ext(path) == ".rdb": // is replaced, never changed
		return need{path, mayRead}
	}
	return need{path, mayRead | mayWrite}
}

// takeVolume gives the assumed account the working directory and the data in it if they are root's, and those files of the volume that the
// server needs and could not use. An error says that the container may not change the owner of the data.
func (a account) takeVolume(p *paths) error {
	// The server reports a directory that it cannot write to. A read-only one may do, if dir names another one.
	forbidden := func(err error) bool { return errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.EINVAL) }
	for _, path := range append([]string{"."}, usualData(".")...) {
		if ownerOf(path).user != 0 || !mayChange(path) {
			continue
		}
		if err := a.give(needOf(path)); forbidden(err) {
			return err
		}
	}
	needs := append([]need{p.config}, p.others...)
	if p.config.mode&mayWrite != 0 && inVolume(p.config.path) { // a Sentinel replaces its file by a new one
		needs = append(needs, need{filepath.Dir(p.config.path), mayWrite | mayEnter})
	}
	for _, n := range append(needs, p.leftovers()...) {
		_ = a.take(n) // the server reports a file that it cannot use
	}
	for _, n := range p.ownData() {
		if err := a.take(n); forbidden(err) {
			return err
		}
	}
	return nil
}

// mayChange reports whether a file may get another owner: it is in the volume, or directly in the working directory even if that is the root.
func mayChange(path string) bool { return filepath.Dir(path) == "." && path != ".." || inVolume(path) }

// take gives the assumed account a file of the volume if it lacks the access, and the directories above it that it cannot enter. If links
// lead to another place in the volume, that is taken, too.
func (a account) take(n need) error {
	if !denied(n) || !mayChange(n.path) {
		return nil
	}
	if target, err := filepath.EvalSymlinks(n.path); err == nil && target != filepath.Clean(n.path) && inVolume(target) {
		if err := a.take(need{target, n.mode}); err != nil {
			return err
		}
	}
	if parent := filepath.Dir(n.path); parent != n.path {
		if err := a.take(need{parent, mayEnter}); err != nil {
			return err
		}
	}
	if !denied(n) {
		return nil
	}
	return a.give(n)
}

// takeConfig gives the assumed account the configuration file if it cannot use it, and its directory if the file lies there alone.
func (a account) takeConfig(n need) {
	if !denied(n) {
		return
	}
	dir := need{filepath.Dir(n.path), mayEnter}
	if entries, _ := os.ReadDir(dir.path); len(entries) == 1 && denied(dir) {
		_ = a.give(dir) // the server reports a file that it cannot read
	}
	if denied(n) {
		_ = a.give(n) // as above
	}
}

// prepareAccount returns the account under which the server can run. An error says why it has to stay root.
func prepareAccount(p *paths, watches bool) (account, error) {
	a, err := official, syscall.Setgroups(nil)
	if err == nil {
		a, err = chooseAccount(p)
	}
	if err != nil {
		return a, fmt.Errorf("the container may not become user %d", a.user)
	}
	if os.Getenv("SKIP_FIX_PERMS") == "" {
		if err := a.takeVolume(p); err != nil {
			return a, fmt.Errorf("the container may not give the data to user %d", a.user)
		}
		a.takeConfig(p.config)
	}
	all := append([]need{p.config}, p.others...)
	if at := slices.IndexFunc(all, denied); at >= 0 && watches {
		return a, fmt.Errorf("user %d has no access to %s", a.user, all[at].path)
	}
	return a, nil
}

// dropRoot starts this program anew as another user, if it runs as root. SKIP_DROP_PRIVS keeps root, as in the official images. The new
// program begins in the directory began, as this one did, because DATA_DIR may be a relative path.
func dropRoot(began string, p *paths, watches bool) error {
	if os.Getuid() != 0 || os.Getenv("SKIP_DROP_PRIVS") != "" {
		return nil
	}
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("the container needs /proc: %w", err)
	}
	root := account{0, os.Getgid()}
	groups, _ := syscall.Getgroups() // this call does not fail
	a, err := prepareAccount(p, watches)
	if err != nil {
		fmt.Fprintf(os.Stderr, "kvorum: the server runs as root, because %v\n", err)
		_ = syscall.Setgroups(groups) // if this is not allowed, they were never given up
		return root.assume()
	}
	if err := errors.Join(syscall.Setgid(a.group), syscall.Setuid(a.user)); err != nil {
		return fmt.Errorf("the container cannot become user %d: %w", a.user, err)
	}
	_ = os.Chdir(began) // if the user may not enter that directory, the data directory is the best place to begin
	// A process that has changed its user may not open its own files under /proc until it is started anew.
	return fmt.Errorf("%s: %w", self, syscall.Exec(self, os.Args, os.Environ()))
}

// keepNewFilesPrivate turns the default umask into 0077, as the official images do. It stays if others may read the files that the server
// has written before: a backup job may rely on that. The log file and the PID file have no data, and are for other
// programs to read, so they are made before the umask changes.
func keepNewFilesPrivate(p *paths) {
	const usual, private = 0o022, 0o077
	if os.Getuid() == 0 && !mayChange(p.dir) { // a later start could not give root's private files to another user
		return
	}
	written := usualData(p.dir)
	for _, n := range p.ownData() {
		written = append(written, n.path)
	}
	if p.config.mode&mayWrite != 0 {
		written = append(written, p.config.path)
	}
	shared := slices.ContainsFunc(written, func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && info.Mode().Perm()&0o044 != 0
	})
	was := syscall.Umask(usual)
	if was != usual || shared {
		syscall.Umask(was)
		return
	}
	for _, name := range p.public {
		f, err := os.OpenFile(p.resolve(name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
		if err == nil { // the server reports a file that it cannot write
			_ = f.Close() // nothing was written
		}
	}
	syscall.Umask(private)
}
