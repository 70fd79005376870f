package main

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"kvorum/server"
)

// versionLine returns what kvorum version prints. The server's own --version keeps the form of Redis, which scripts parse.
func versionLine() string {
	return fmt.Sprintf("kvorum %s (compatible with Redis %s) %s/%s", server.Version, server.RedisVersion, runtime.GOOS, runtime.GOARCH)
}

// nameBuild adds the commit that Go has recorded to the version, unless whoever built the program has set a version.
func nameBuild() {
	if info, ok := debug.ReadBuildInfo(); ok && server.Version == server.Release {
		server.Version += commit(info.Settings)
	}
}

// commitDigits is how much of the name of a commit the version has.
const commitDigits = 8

// commit returns the end of the version: "+g4c0f9275", with "-dirty" behind it if files had changed since the commit. It is ""
// if Go has recorded no commit.
func commit(settings []debug.BuildSetting) string {
	id, dirty := "", ""
	for _, s := range settings {
		switch {
		case s.Key == "vcs.revision" && s.Value != "":
			id = "+g" + s.Value[:min(len(s.Value), commitDigits)]
		case s.Key == "vcs.modified" && s.Value == "true":
			dirty = "-dirty"
		}
	}
	if id == "" {
		return ""
	}
	return id + dirty
}
