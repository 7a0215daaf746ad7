package archtest

import (
	"slices"
	"strings"
	"testing"
)

// The packages of the history's store, the watch, the lag, the findings and the page are below a folder named extras in each layer.
const (
	lag          = "internal/extras/lag"
	findingKinds = "internal/extras/lag/diagnosis"
	historyTexts = "cmd/internal/extras/history"
)

// extrasUsers lists the packages of the main job that may import extras, with these extras and the reason.
var extrasUsers = []struct {
	packages, extras []string
	why              string
}{
	{
		[]string{"coordinator"}, []string{"coordinator/internal/extras/historystore", "coordinator/internal/extras/watcher"},
		"the node starts the history's store and the watcher, and passes on their answers",
	},
	{
		[]string{"api/admin"}, []string{"api/admin/internal/extras/...", "internal/extras/..."},
		"the admin API serves the extras",
	},
	{[]string{"cmd/internal/server"}, []string{"cmd/internal/extras/web", lag}, "the server serves the page and the metrics of the lag"},
	{[]string{"coordinator/internal/adoption/moves"}, []string{"coordinator/internal/extras/watcher"}, "a group's history continues after a move"},
	{[]string{"api/admin/internal/topicinfo"}, []string{lag}, "it supplies the ends of partitions"},
	{
		[]string{"api/admin/internal/inspect"}, []string{"internal/extras/restore", lag},
		"it gives the groups of both owners one form, with their history",
	},
	{[]string{"cmd/internal/config"}, []string{lag, findingKinds}, "the lag has settings"},
	{[]string{"cmd/internal/health", "cmd/internal/cli/groups"}, []string{findingKinds}, "they show findings"},
	{[]string{"cmd/internal/cli/groups", "cmd/internal/cli/offsets"}, []string{historyTexts}, "the history's commands belong to these families"},
}

func isExtra(path string) bool { return strings.Contains(path+"/", "/extras/") }

func mayImportExtra(path, extra string) bool {
	for _, u := range extrasUsers {
		if slices.Contains(u.packages, path) && matches(u.extras, extra) {
			return true
		}
	}
	return false
}

func TestNewImportsOfExtrasAreRefused(t *testing.T) {
	for path, extra := range map[string]string{"coordinator/shard": findingKinds, "coordinator/txn": lag, "api/kafka": "internal/extras"} {
		if !isExtra(extra) || mayImportExtra(path, module+extra) {
			t.Errorf("%s may import %s", path, extra)
		}
	}
}

func TestFewPackagesImportExtras(t *testing.T) {
	all := product(t)
	for path, p := range all {
		for _, i := range p.Imports {
			if isExtra(i) && !isExtra(path) && !mayImportExtra(path, i) {
				t.Errorf("%s imports %s: the main job must not depend on more extras, so let the extra ask the main job", path, i)
			}
		}
	}
	for _, u := range extrasUsers {
		for _, path := range u.packages {
			for _, extra := range u.extras {
				if !slices.ContainsFunc(all[path].Imports, func(i string) bool { return matches([]string{extra}, i) }) {
					t.Errorf("%s does not import %s: remove it from extrasUsers (%s)", path, extra, u.why)
				}
			}
		}
	}
}
