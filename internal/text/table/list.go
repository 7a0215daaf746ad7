package table

import (
	"fmt"
	"strings"
)

// List joins the names of at most limit items with commas. If it names fewer than total items, it adds "and N more".
func List[T any](items []T, total, limit int, name func(T) string) string {
	var names []string
	for _, item := range items[:min(len(items), limit)] {
		names = append(names, name(item))
	}
	if more := total - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}

// FirstNames is like List, for a complete list of strings.
func FirstNames(names []string, limit int) string {
	return List(names, len(names), limit, func(name string) string { return name })
}
