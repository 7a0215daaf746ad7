package main

import (
	"runtime/debug"
	"testing"
)

func TestChooseVersion(t *testing.T) {
	module := func(version string) *debug.BuildInfo { return &debug.BuildInfo{Main: debug.Module{Version: version}} }
	for _, c := range []struct {
		linked string
		info   *debug.BuildInfo
		want   string
	}{
		{"1.2.3+0123456789ab", module("v1.0.0"), "1.2.3+0123456789ab"},
		{"", module("v1.2.3-rc.1"), "1.2.3-rc.1"},
		{"", module("v0.0.0-20260102030405-0123456789ab+dirty"), "0.9.0-dev"},
		{"", module("v0.3.1-0.20260102030405-0123456789ab"), "0.9.0-dev"},
		{"", &debug.BuildInfo{Main: debug.Module{Version: "v0.0.0-20260102030405-0123456789ab", Sum: "h1:x"}}, "0.9.0-dev"},
		{"", module("(devel)"), "0.9.0-dev"},
		{"", module(""), "0.9.0-dev"},
		{"", nil, "0.9.0-dev"},
	} {
		if got := chooseVersion(c.linked, c.info); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestCommitOfBuild(t *testing.T) {
	checkout := []debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef"}, {Key: "vcs.modified", Value: "true"}}
	for _, c := range []struct {
		version  string
		settings []debug.BuildSetting
		want     string
	}{
		{"v0.0.0-20260102030405-0123456789ab+dirty", checkout, " (0123456789ab, modified)"},
		{"v0.0.0-20260102030405-0123456789ab", nil, " (0123456789ab)"},
		{"v1.2.3", nil, ""},
		{"(devel)", nil, ""},
	} {
		if got := commit(&debug.BuildInfo{Main: debug.Module{Version: c.version}, Settings: c.settings}); got != c.want {
			t.Errorf("%s: got %q, want %q", c.version, got, c.want)
		}
	}
}
