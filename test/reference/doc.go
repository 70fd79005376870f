// Package reference keeps the pages in docs/reference in line with the code.
//
// A page is written by hand, except for the blocks between a line "<!-- generated: NAME -->" and a line "<!-- end -->". The
// tests fail if such a block is stale, and rewrite it with -update (`make reference`). INFO fields and metrics that have no
// help text in a table are described by hand, and the tests check that the page and the code have the same names.
//
// The tests start no server. Where the names are not in an exported table, they read the source files.
package reference
