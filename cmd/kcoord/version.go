package main

import (
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
)

// version is the release. CHANGELOG.md lists its changes. scripts/release.sh sets it.
var version string

func init() {
	info, _ := debug.ReadBuildInfo()
	version = chooseVersion(version, info)
}

// developmentVersion names the builds of a checkout that lead to the next release.
const developmentVersion = "0.6.0-dev"

// pseudoVersion matches the version that Go gives to a commit without a tag.
var pseudoVersion = regexp.MustCompile(`\d{14}-[0-9a-f]{12}(\+dirty)?$`)

// chooseVersion returns the version that the linker has set, or else that of the module. Go knows the module's version
// after `go install PACKAGE@VERSION`, and derives one from Git in a checkout. info may be nil.
func chooseVersion(linked string, info *debug.BuildInfo) string {
	switch {
	case linked != "":
		return linked
	case info == nil, !strings.HasPrefix(info.Main.Version, "v"): // "(devel)"
		return developmentVersion
	case info.Main.Sum == "" && pseudoVersion.MatchString(info.Main.Version): // only a downloaded module has a sum
		return developmentVersion
	}
	return info.Main.Version[1:]
}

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
