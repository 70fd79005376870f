// Package usage describes command-line programs: their options, examples and what they are for. One
// description (Page) serves the help text, the manual page and the completion of a shell, so they
// cannot disagree.
//
//	Page ─► Help     a screen of the most used options, with examples
//	     ─► Full     everything
//	     ─► Of       the Page of one of its commands
//	     ─► Manual   the same as a manual page
//	     ─► Completion of a shell
//	Group ─► Take     applies the options of a command line to the settings of a program
//	      └► Describe makes a Page
//
// All functions are pure. The package must not read arguments or print.
package usage
