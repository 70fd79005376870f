// Package pages runs what the pages for operators tell their readers to do, and installs the Debian package.
//
//	page ─► blocks of code, in order ─► one shell ─► all end with status 0, and print what the page shows
//
// Each page has a copy of this system for itself: an overlay over the root directory, with its own processes and network,
// where the package is installed, ports and directories are free, and a small program stands in for systemctl. So the blocks
// run as they stand. Nothing outside of the copy changes, and all of it is gone at the end.
//
// What a reader has done before a block, the file testdata/PAGE.sh does: under a heading of the page, in a line that begins
// with "## ", it has commands that run before the first block below that heading. These lines are for the test:
//
//	#replace TEXT => TEXT   the reader puts a value of his own there
//	#skip REASON            the blocks below the heading do not run
//
// A block without a language is a part of a configuration, which the server must accept, or the output of the block before.
// The first block of Python or PHP on a page is the beginning of each later one. Blocks of Go and of go.mod are built as a module
// of their own.
//
// Tests only; no package of the program may import it.
package pages
