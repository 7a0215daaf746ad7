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
		{"", module("v0.0.0-20260102030405-0123456789ab+dirty"), "0.6.0-dev"},
		{"", module("v0.3.1-0.20260102030405-0123456789ab"), "0.6.0-dev"},
		{"", &debug.BuildInfo{Main: debug.Module{Version: "v0.0.0-20260102030405-0123456789ab", Sum: "h1:x"}}, "0.0.0-20260102030405-0123456789ab"},
		{"", module("(devel)"), "0.6.0-dev"},
		{"", module(""), "0.6.0-dev"},
		{"", nil, "0.6.0-dev"},
	} {
		if got := chooseVersion(c.linked, c.info); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
