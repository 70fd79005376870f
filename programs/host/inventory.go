package host

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
)

// Inventory is what kvorum apply needs to know about a directory of kvorum init.
type Inventory struct {
	Name, ID string
	Kind     string
	Port     int
	Hosts    []string
	Removed  []string // by --remove, at any time
	Lost     []string // given up with --lost-site

	BackupHost string // "" without --backup

	Unrendered bool // kvorum init would write other files: it is newer than they are, or deployment.json or backup.env was edited
}

// ReadInventory reads a directory of kvorum init.
func ReadInventory(path string) (*Inventory, error) {
	p := &project{}
	err := directory{path: path}.readJSON(projectFile, p)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("there is no %s in %s. Expected the directory that kvorum init has written", projectFile, absolute(path))
	}
	if err == nil {
		err = p.check()
	}
	if err == nil && p.Backup.isOn() {
		err = p.readBackupFile(directory{path: path})
	}
	if err != nil {
		return nil, err
	}

	list := &Inventory{Name: p.Name, ID: p.ID, Kind: string(p.Kind), Port: p.Port, Lost: p.lostHosts(), BackupHost: p.Backup.Host}
	for _, m := range p.Removed {
		list.Removed = append(list.Removed, m.Name)
	}
	for _, m := range p.Hosts {
		list.Hosts = append(list.Hosts, m.Name)
		var generated []file
		if err := (directory{path: filepath.Join(path, m.Name)}).readJSON(formerFile, &generated); err == nil { // a copy may lack hidden files
			list.Unrendered = list.Unrendered || !slices.Equal(generated, renderer{p, "/", m}.files())
		}
	}
	return list, nil
}
