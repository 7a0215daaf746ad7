// Package suggest finds the name that a user has misspelt.
package suggest

import (
	"fmt"
	"iter"
	"slices"
	"strings"
)

// MaxEdits is the largest distance between a name and its suggestion.
const MaxEdits = 2

// Hint returns ` (did you mean "NAME"?)`, which follows a name in a message. It returns "" if the name is known, or
// if no known name is similar.
func Hint(name string, known iter.Seq[string]) string {
	near := Nearest(name, known)
	if near == "" || near == name {
		return ""
	}
	return fmt.Sprintf(" (did you mean %q?)", near)
}

// Nearest returns the most similar known name, which may be the name itself, or "" if none is similar. The case of
// letters does not count. The result does not depend on the order of the names.
func Nearest(name string, known iter.Seq[string]) (best string) {
	lower, limit := strings.ToLower(name), min(len(name)/3, MaxEdits)
	for candidate := range known {
		if candidate == name {
			return name
		}
		d := Distance(lower, strings.ToLower(candidate), limit)
		if d < limit || d == limit && (best == "" || candidate < best) {
			best, limit = candidate, d
		}
	}
	return best
}

// Distance returns the Damerau-Levenshtein distance of two words: how many bytes must be inserted, deleted, replaced
// or swapped with their neighbor to turn a into b. If that exceeds the limit, it returns some number above the limit.
func Distance(a, b string, limit int) int {
	if max(len(a)-len(b), len(b)-len(a)) > limit {
		return limit + 1
	}
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	previous2, previous, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range previous {
		previous[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row[0] = i
		for j := 1; j <= len(b); j++ {
			change := 1
			if a[i-1] == b[j-1] {
				change = 0
			}
			row[j] = min(previous[j]+1, row[j-1]+1, previous[j-1]+change)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], previous2[j-2]+1)
			}
		}
		if slices.Min(row) > limit {
			return limit + 1
		}
		previous2, previous, row = previous, row, previous2
	}
	return previous[len(b)]
}
