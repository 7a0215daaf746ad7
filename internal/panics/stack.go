package panics

import (
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
)

var (
	self   = reflect.TypeFor[Panic]().PkgPath()
	module = strings.TrimSuffix(self, "internal/panics")
)

// interrupted returns the frames between the current panic and the nearest Catch or Try, the innermost one first.
func interrupted() (frames []runtime.Frame) {
	var callers []uintptr
	for size := 64; len(callers) == cap(callers); size *= 2 {
		callers = make([]uintptr, size)
		callers = callers[:runtime.Callers(0, callers)]
	}
	for all := runtime.CallersFrames(callers); ; {
		f, hasMore := all.Next()
		if !hasMore || f.Function == self+".Catch" || f.Function == self+".Try" {
			return frames
		}
		if frames != nil || f.Function == "runtime.gopanic" {
			frames = append(frames, f)
		}
	}
}

// site returns the innermost position in kcoord's own code.
func site(frames []runtime.Frame) string {
	for _, f := range frames {
		if strings.HasPrefix(f.Function, module) {
			return fmt.Sprint(f.File, ":", f.Line)
		}
	}
	return ""
}

var (
	// stateful lists the packages whose state all clients share. A panic in them may leave that state locked or half changed.
	stateful = []string{"coordinator", "storage"}
	// helpers lists packages that do not count as stateful, although their parent folder is in the list stateful. A request
	// handler may call them directly, but such a call changes no state. They change state only when a shard or a log calls them.
	helpers = []string{"coordinator/group", "coordinator/txn", "storage/recordbatch"}
	// extras lists more packages that do not count as stateful. No client depends on their state, and they reload that state
	// after a panic.
	extras = []string{"coordinator/internal/extras/watcher"}
)

func interruptsState(frames []runtime.Frame) bool {
	return slices.ContainsFunc(frames, func(f runtime.Frame) bool { return isIn(f, stateful) && !isIn(f, helpers) && !isIn(f, extras) })
}

// isIn reports whether a frame's function is in one of the named folders of the module, or in a folder below it.
func isIn(f runtime.Frame, names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		rest, isBelow := strings.CutPrefix(f.Function, module+name)
		rest = strings.TrimPrefix(rest, "_test") // a package includes its tests
		return isBelow && (strings.HasPrefix(rest, ".") || strings.HasPrefix(rest, "/"))
	})
}
