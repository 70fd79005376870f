package servercmd

import (
	"kvorum/command"
)

// The commands about modules. Modules are native code for Redis, so none can be loaded; but tools
// ask which there are.
var moduleSpec = &command.Spec{
	Name: "module", Since: "4.0.0", Group: "server", Complexity: "Depends on subcommand.",
	Summary: "Groups the commands about modules.",
	Arity:   -2,
	Subs: []*command.Spec{
		moduleHelpSpec,
		moduleListSpec,
		moduleLoadSpec,
		moduleLoadexSpec,
		moduleUnloadSpec,
	},
}

var moduleHelpSpec = &command.Spec{
	Name: "help", Since: "5.0.0", Group: "server", Complexity: "O(1)",
	Summary: "Describes the subcommands of MODULE.",
	Arity:   2, Flags: command.Loading | command.Stale,
	Handler: command.HelpOfRows,
}

var moduleListSpec = &command.Spec{
	Name: "list", Since: "4.0.0", Group: "server", Complexity: "O(N) where N is the number of loaded modules.",
	Summary: "Lists the modules of Redis whose commands are built in.",
	Arity:   2, Flags: command.Admin | command.NoScript,
	Tips:    []string{"nondeterministic_output_order"},
	Handler: ReplyModules,
}

// Module is a module of Redis 8 whose commands kvorum has built in. Client libraries look for its name and version.
type Module struct {
	Name    string
	Version int64
	groups  []string // those of its commands
}

var builtInModules = []Module{
	{"bf", 80800, []string{"bf", "cf", "cms", "topk", "tdigest"}},
	{"ReJSON", 80800, []string{"json"}},
}

// Modules returns the modules that the server reports: none under compatible-with, which refuses their types.
func Modules(s *command.Settings) []Module {
	if s.CompatibleWith != 0 {
		return nil
	}
	return builtInModules
}

// ReplyModules writes the reply of MODULE LIST.
func ReplyModules(c *command.Ctx) {
	modules := Modules(c.Settings)
	c.W.Array(len(modules))
	for _, m := range modules {
		c.W.Map(4)
		c.W.BulkString("name")
		c.W.BulkString(m.Name)
		c.W.BulkString("ver")
		c.W.Int(m.Version)
		c.W.BulkString("path")
		c.W.BulkString("")
		c.W.BulkString("args")
		c.W.Array(0)
	}
}

// changesModules are the flags of MODULE LOAD and MODULE UNLOAD.
const changesModules = command.Admin | command.NoScript | command.NoAsyncLoading

var moduleLoadSpec = &command.Spec{
	Name: "load", Since: "4.0.0", Group: "server", Complexity: "O(1)",
	Summary: "Loads a module, which kvorum cannot.",
	Arity:   -3, Flags: changesModules,
	Args: []command.Arg{
		{Name: "path", Type: "string"},
		{Name: "arg", Type: "string", Optional: true, Multiple: true},
	},
	Mode:    command.Exclusive,
	Guard:   moduleGuard,
	Handler: moduleLoad,
}

var moduleLoadexSpec = &command.Spec{
	Name: "loadex", Since: "7.0.0", Group: "server", Complexity: "O(1)",
	Summary: "Loads a module with settings, which kvorum cannot.",
	Arity:   -3, Flags: changesModules,
	Args: []command.Arg{
		{Name: "path", Type: "string"},
		{Name: "configs", Type: "block", Token: "CONFIG", Optional: true, Multiple: true, MultiTok: true, Args: []command.Arg{
			{Name: "name", Type: "string"},
			{Name: "value", Type: "string"},
		}},
		{Name: "args", Type: "string", Token: "ARGS", Optional: true, Multiple: true},
	},
	Mode:    command.Exclusive,
	Guard:   moduleGuard,
	Handler: moduleLoad,
}

var moduleUnloadSpec = &command.Spec{
	Name: "unload", Since: "4.0.0", Group: "server", Complexity: "O(1)",
	Summary: "Unloads a module.",
	Arity:   3, Flags: changesModules,
	Args:    []command.Arg{{Name: "name", Type: "string"}},
	Mode:    command.Exclusive,
	Guard:   moduleGuard,
	Handler: func(c *command.Ctx) { c.Err(errNoModule) },
}

const (
	errNoModules  = `-ERR MODULE command not allowed. If the enable-module-command option is set to "local", you can run it from a local connection, otherwise you need to set this option in the configuration file, and then restart the server.`
	errModuleLoad = "-ERR Error loading the extension. Please check the server logs."
	errNoModule   = "-ERR Error unloading module: no such module with that name"
)

// moduleGuard refuses clients to which enable-module-command does not allow MODULE.
func moduleGuard(h *command.Host, s *command.Session) string {
	if h.Config.ModulesAllowed(s) {
		return ""
	}
	return errNoModules
}

// moduleLoad replies the error that Redis replies for a file that is no module.
//
// COMPAT: no-modules: every file gets this error.
func moduleLoad(c *command.Ctx) {
	c.Host.Server.Log("Module " + command.Text(c.Args[2]) + " failed to load: modules cannot be loaded")
	c.Err(errModuleLoad)
}
