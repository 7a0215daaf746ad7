package main

import (
	"fmt"
	"runtime"
	"runtime/debug"
)

// version is the release. CHANGELOG.md lists its changes. scripts/release.sh sets it.
var version = "0.1.0-dev"

type versionCommand struct{}

// Run prints the version.
func (versionCommand) Run() error {
	_, err := fmt.Println(versionText())
	return err
}

// versionText returns the version of kcoord, its commit and its platform.
func versionText() string {
	return fmt.Sprintf("kcoord %s%s %s %s/%s", version, commit(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// commit returns the commit that the binary was built from, or "" if it is unknown.
func commit() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	rev := settings["vcs.revision"]
	if rev == "" {
		return ""
	}
	if settings["vcs.modified"] == "true" {
		return fmt.Sprintf(" (%.12s, modified)", rev)
	}
	return fmt.Sprintf(" (%.12s)", rev)
}
