package pebblecheck

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// fileKind describes the names of numbered files.
type fileKind struct{ prefix, suffix string }

var (
	manifestFiles = fileKind{prefix: "MANIFEST-"}
	optionsFiles  = fileKind{prefix: "OPTIONS-"}
	walFiles      = fileKind{suffix: ".log"}
	tableFiles    = fileKind{suffix: ".sst"}
	noteFiles     = fileKind{prefix: "NEWEST-WAL-"} // see NoteWAL
)

func (k fileKind) name(number uint64) string {
	return fmt.Sprintf("%s%06d%s", k.prefix, number, k.suffix)
}

func (k fileKind) number(name string) (uint64, bool) {
	n, err := strconv.ParseUint(strings.TrimSuffix(strings.TrimPrefix(name, k.prefix), k.suffix), 10, 64)
	return n, err == nil && name == k.name(n)
}

// numbers returns the sorted numbers of the files of this kind.
func (k fileKind) numbers(names []string) (numbers []uint64) {
	for _, name := range names {
		if n, ok := k.number(name); ok {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers
}

// newest returns the highest number of the files of this kind, or 0.
func (k fileKind) newest(names []string) uint64 { return slices.Max(append(k.numbers(names), 0)) }
