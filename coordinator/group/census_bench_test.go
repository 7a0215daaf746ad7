package group

import (
	"fmt"
	"testing"
)

// BenchmarkCensus measures how long a metrics scrape locks a shard of 20,000 groups.
func BenchmarkCensus(b *testing.B) {
	m := New(Config{}, Env{Rand: &counting{}})
	for i := range 20_000 {
		m.Known(fmt.Sprint("group-", i), nil, false)
	}
	for b.Loop() {
		m.Census(Census{})
	}
}
