package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strings"
)

// sampleBytes is how much kcoord allocates on average between two samples of its heap profile.
const sampleBytes = 16 << 10

// pebblesBuffers matches the functions that allocate pebble's memtables and cached blocks. Those grow until they reach their
// limits, which is no leak. They are part of Go's heap only in a build without cgo.
var pebblesBuffers = regexp.MustCompile(`pebble/v2/internal/(manual\.New|cache\.Alloc)\b`)

// readHeap returns the bytes of the live heap, without pebble's buffers.
func (s *server) readHeap(ctx context.Context) (heap float64, err error) {
	// Pools release their memory only after the second collection.
	if _, err := s.get(ctx, "/debug/pprof/heap?gc=1"); err != nil {
		return 0, err
	}
	profile, err := s.get(ctx, "/debug/pprof/heap?gc=1&debug=1")
	if err != nil {
		return 0, err
	}
	_, stacks, _ := strings.Cut(string(profile), "\n") // the first line has the sums
	for stack := range strings.SplitSeq(stacks, "\n\n") {
		var objects, bytes float64
		if _, err := fmt.Sscanf(stack, "%f: %f", &objects, &bytes); err != nil || objects == 0 || pebblesBuffers.MatchString(stack) {
			continue
		}
		chanceOfSample := 1 - math.Exp(-bytes/objects/sampleBytes)
		heap += bytes / chanceOfSample
	}
	if heap == 0 {
		return 0, errors.New("soak: the heap profile has no samples")
	}
	return heap, nil
}
