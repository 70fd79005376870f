package servercmd

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/internal/invariants"
)

// crashTools returns the subcommands of DEBUG that end the server, to test that it crashes as it
// should.
func crashTools() []tool {
	return []tool{
		{"assert", "", "Breaks an invariant: the server writes a crash report and exits.", 0, 0, debugAssert},
		{"panic", "", "Makes the server panic: it writes a crash report and exits.", 0, 0, debugPanic},
		{"segfault", "", "Touches memory that is not there: the server writes a crash report and dies of SIGSEGV.", 0, 0, debugSegfault},
	}
}

// allTools returns all subcommands of DEBUG in the order in which its help lists them.
func allTools() []tool {
	all := append(tools(), crashTools()...)
	slices.SortStableFunc(all, func(a, b tool) int { return strings.Compare(a.name, b.name) })
	return all
}

// debugAssert breaks an invariant.
func debugAssert(*command.Ctx) { invariants.Fail("debug: 1 == 2") }

// debugPanic panics with an error that no invariant reports.
func debugPanic(c *command.Ctx) {
	panic(fmt.Sprintf("DEBUG PANIC called at Unix time %d", c.Host.Server.NowUs()/clock.UsPerSec))
}

// debugSegfault makes an invalid memory access.
func debugSegfault(c *command.Ctx) { c.Host.Server.Segfault() }
