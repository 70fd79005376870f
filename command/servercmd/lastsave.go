package servercmd

import "kvorum/command"

var lastsaveSpec = &command.Spec{
	Name: "lastsave", Since: "1.0.0", Group: "server", Complexity: "O(1)",
	Summary: "Reports the Unix time of the last successful RDB snapshot.",
	Arity:   1, Flags: command.Loading | command.Stale | command.Fast,
	Categories: command.CatAdmin | command.CatDangerous,
	Tips:       []string{"nondeterministic_output"},
	Handler:    lastsave,
}

// lastsave replies the time of the server's start if nothing was saved since.
func lastsave(c *command.Ctx) { c.W.Int(c.Host.Saves.LastSave()) }
