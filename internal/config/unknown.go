package config

import (
	_ "embed"
	"fmt"
	"strings"
)

// brokerKeys lists those settings of Apache Kafka 4.4.0 and older versions that are not in kcoord's own table. An entry
// that ends with * is a prefix.
//
//go:embed brokerkeys.txt
var brokerKeys string

var brokerNames, brokerPrefixes = func() (names map[string]bool, prefixes []string) {
	names = map[string]bool{}
	for line := range strings.Lines(brokerKeys) {
		name := strings.TrimSpace(line)
		if prefix, ok := strings.CutSuffix(name, "*"); ok {
			prefixes = append(prefixes, prefix)
		} else if name != "" && name[0] != '#' {
			names[name] = true
		}
	}
	return names, prefixes
}()

// isBrokerKey reports whether a key only concerns the broker.
func isBrokerKey(key string) bool {
	if brokerNames[key] {
		return true
	}
	for _, p := range brokerPrefixes {
		if strings.HasPrefix(key, p) {
			return true
		}
	}
	return false
}

// unknownKeyError explains why a key is not accepted, and suggests a similar one.
func unknownKeyError(s Setting) error {
	if own := strings.TrimPrefix(s.Key, "controller."); byName[own] != nil {
		return fmt.Errorf("config: %s %s only concerns the broker: did you mean %s?", s.Key, s.Source, own)
	}
	if isBrokerKey(s.Key) {
		return fmt.Errorf("config: %s %s only concerns the broker: remove it", s.Key, s.Source)
	}
	hint := "docs/configuration.md lists the keys"
	if near := nearest(s.Key); near != "" {
		hint = "did you mean " + near + "?"
	}
	return fmt.Errorf("config: unknown key %q %s: %s", s.Key, s.Source, hint)
}

// nearest returns the most similar key, or "" if no key is similar.
func nearest(name string) string {
	best, at := "", max(2, len(name)/4)+1
	for i := range table {
		if d := editDistance(name, table[i].Name); d < at {
			best, at = table[i].Name, d
		}
	}
	return best
}

// editDistance returns the Damerau-Levenshtein distance of two words: how many characters must be inserted, deleted,
// replaced or swapped with their neighbor to turn a into b.
func editDistance(a, b string) int {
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
		previous2, previous, row = previous, row, previous2
	}
	return previous[len(b)]
}
