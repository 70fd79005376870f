package rdbfile

import (
	"sync/atomic"

	"kvorum/base/slot"
	"kvorum/data/rdb"
	"kvorum/resp"
	"kvorum/script/library"
)

// The server's libraries of functions come from the file that it loaded, from its master, or from
// its AOF. Every RDB file, full synchronization and rewritten AOF contains them. A snapshot takes
// the list of libraries as of its cut, because later changes of the list are in the stream behind
// the cut.

// Libraries holds the present list. It is replaced only while no command runs.
type Libraries struct{ list atomic.Pointer[library.List] }

// List implements command.LibraryHost.
func (k *Libraries) List() library.List {
	if list := k.list.Load(); list != nil {
		return *list
	}
	return nil
}

// Replace implements command.LibraryHost.
func (k *Libraries) Replace(list library.List) { k.list.Store(&list) }

// Head is what precedes the keys in an RDB file, as of the cut.
type Head struct {
	Aux       [][2]string // aux fields that name the replication ID and offset of the data; nil: none
	Libraries library.List
	Hidden    *slot.Set // slots whose keys clients do not see; nil: none
}

// Head returns the head of a file with the present data. No command runs meanwhile.
func (d *Dumps) Head() Head {
	return Head{d.aux(d.eng.Feed.Cut()), d.Libraries.List(), d.ks.Hidden()}
}

// appendLibraries appends the libraries to the head of an RDB file. Versions before 10 have no
// place for libraries, so they are left out, and the server's log says so.
func (w *writer) appendLibraries(version int) {
	list := w.Head.Libraries
	if version < rdb.VersionFunctions {
		if len(list) > 0 {
			w.d.log.Warningf("%d function libraries are not saved in the RDB file: format version %d (rdb-version) does not support them.", len(list), version)
		}
		return
	}
	for _, lib := range list {
		w.buf = w.fin.AppendFunction(w.buf, lib.Code, rdb.Options{Compress: w.Settings.Compress})
	}
}

// AppendLibraryCommands appends the commands that load the libraries.
func AppendLibraryCommands(b []byte, list library.List) []byte {
	for _, lib := range list {
		b = resp.AppendCommand(b, []byte("FUNCTION"), []byte("LOAD"), lib.Code)
	}
	return b
}

// takeLibrary adds a library from the file to the libraries of this load.
//
// COMPAT: functions-twice: if two libraries have the same name the last one is used; Redis refuses
// the file.
func (l *loader) takeLibrary(code []byte) error {
	lib, err := library.Parse(code)
	if err != nil {
		return err
	}
	l.libraries, err = l.libraries.Add(lib, true)
	return err
}

// installLibraries makes the libraries of the loaded file those of the server. With merge it adds
// them to the existing ones. A file of a version without libraries changes nothing.
func (l *loader) installLibraries() {
	if l.scan.Version() < rdb.VersionFunctions {
		return
	}
	list := l.libraries
	if l.o.Merge {
		list, _ = l.d.Libraries.List().Join(list, true) // Join has no error when it may replace
	}
	l.d.Libraries.Replace(list)
}
