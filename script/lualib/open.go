// Package lualib has the libraries that scripts of Redis can use: string, table and math of Lua 5.1, and bit,
// cjson, cmsgpack and struct.
//
//	lua.NewMachine ─► Open ─► m.Call, then Libraries.Reset, for each script
//
// Who may call what: the machine and its Libraries belong to one goroutine at a time.
//
// I1: what a script changes in a library's settings, it changes for itself only, if Reset follows it.
// I2: a function whose work can take long counts steps (lua.Thread.Step), so that it can be ended.
//
// The package must not know commands of Redis, read files or clocks, or start goroutines.
package lualib

import "kvorum/script/lua"

// Libraries is what the libraries of one machine remember.
type Libraries struct {
	random uint64 // state of math.random
	json   jsonSettings
}

// Open gives a machine all functions that need no server.
func Open(m *lua.Machine) *Libraries {
	l := &Libraries{random: randomStart, json: defaultJSON()}
	m.OpenBase()
	baseLibrary.Into(m.Globals)
	m.Open("table", tableLibrary)
	texts := m.Open("string", stringLibrary)
	texts.SetText("gfind", texts.GetText("gmatch"))
	m.SetStringMethods(texts)
	l.openMath(m)
	m.Open("bit", bitLibrary)
	fillJSON(m.Open("cjson", nil), &l.json)
	openMsgpack(m)
	m.Open("struct", lua.Library{"pack": structPack, "unpack": structUnpack, "size": structSize})
	return l
}

// Reset gives the libraries their first settings back. Random numbers go on.
//
// COMPAT: cjson-settings: in Redis they last beyond the script.
func (l *Libraries) Reset() { l.json = defaultJSON() }
