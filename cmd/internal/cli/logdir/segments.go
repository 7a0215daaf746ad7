package logdir

import (
	"context"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

// Segment is a file with batches.
type Segment struct {
	Path string
	Base int64 // the offset in the file's name; -1 if it has none
	Size int64
}

var segmentName = regexp.MustCompile(`^\d{20}\.log(\.swap)?$`)

func baseOf(name string) int64 {
	digits, _, _ := strings.Cut(name, ".")
	base, err := strconv.ParseUint(digits, 10, 63)
	if err != nil || len(digits) != 20 {
		return -1
	}
	return int64(base)
}

// listSegments returns the segments that a broker would load from a folder. The folder's entries must be sorted by name.
//
// Kafka's log cleaner writes new segments with the suffix .cleaned, renames them to .swap, renames the old ones to .deleted, and
// then removes the suffix .swap. So a .swap file replaces the segments in its range of offsets. But a .swap file is ignored if a
// .cleaned file has the same or a lower base offset, because the cleaner had not finished renaming its files to .swap.
func listSegments(folder string, entries []fs.DirEntry) ([]Segment, error) {
	unfinished := int64(math.MaxInt64)
	for _, e := range entries {
		if base := baseOf(e.Name()); base >= 0 && strings.HasSuffix(e.Name(), ".cleaned") {
			unfinished = min(unfinished, base)
		}
	}
	var segments []Segment
	replacedUpTo := int64(0)
	for _, e := range entries {
		s := Segment{Path: filepath.Join(folder, e.Name()), Base: baseOf(e.Name())}
		isSwap := strings.HasSuffix(e.Name(), ".swap")
		if !segmentName.MatchString(e.Name()) || isSwap && s.Base >= unfinished || !isSwap && s.Base < replacedUpTo {
			continue
		}
		info, err := os.Stat(s.Path)
		if err != nil {
			return nil, err
		}
		if !info.Mode().IsRegular() {
			return nil, usererror.Errorf("%s is not a regular file: remove it from a copy of the folder", s.Path)
		}
		s.Size = info.Size()
		if isSwap {
			segments = slices.DeleteFunc(segments, func(old Segment) bool { return old.Base == s.Base })
			end, err := new(Reader).endOf(context.Background(), s)
			if err != nil {
				return nil, err
			}
			replacedUpTo = end.Offset
		}
		segments = append(segments, s)
	}
	return segments, nil
}
