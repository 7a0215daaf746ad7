package main

import (
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
)

// version is the version number of this release. scripts/release.sh sets it. CHANGELOG.md lists the changes of the release.
var version string

func init() {
	info, _ := debug.ReadBuildInfo()
	version = chooseVersion(version, info)
}

// developmentVersion is the version that a build reports if its commit has no tag.
const developmentVersion = "0.9.0-dev"

// pseudoVersion matches the version that Go gives to a commit without a tag. Its first group is the commit.
var pseudoVersion = regexp.MustCompile(`\d{14}-([0-9a-f]{12})(\+dirty)?$`)

// chooseVersion returns the version that the linker has set, or else that of the module. Go knows the module's version
// after `go install PACKAGE@VERSION`, and derives one from Git in a checkout. info may be nil.
func chooseVersion(linked string, info *debug.BuildInfo) string {
	switch {
	case linked != "":
		return linked
	case info == nil, !strings.HasPrefix(info.Main.Version, "v"): // for example "(devel)"
		return developmentVersion
	case pseudoVersion.MatchString(info.Main.Version):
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
	info, _ := debug.ReadBuildInfo()
	return fmt.Sprintf("kcoord %s%s %s %s/%s", version, commit(info), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// commit returns the commit that the binary was built from, or "" if it is unknown. info may be nil.
func commit(info *debug.BuildInfo) string {
	if info == nil {
		return ""
	}
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	rev := settings["vcs.revision"]
	if match := pseudoVersion.FindStringSubmatch(info.Main.Version); rev == "" && match != nil {
		rev = match[1] // a downloaded module has no data from Git
	}
	if rev == "" {
		return ""
	}
	if settings["vcs.modified"] == "true" {
		return fmt.Sprintf(" (%.12s, modified)", rev)
	}
	return fmt.Sprintf(" (%.12s)", rev)
}
