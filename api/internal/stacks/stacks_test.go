package stacks

import (
	"testing"
	"testing/synctest"
	"time"
)

// The pool is not closed, and synctest fails if a goroutine remains.
func TestUnusedStacksAreFreed(t *testing.T) {
	synctest.Test(t, func(*testing.T) {
		var p Pool
		for range 2 {
			for range 100 {
				go p.Try(func() error {
					time.Sleep(time.Millisecond)
					return nil
				})
			}
			time.Sleep(2 * time.Second)
		}
	})
}

func BenchmarkTry(b *testing.B) {
	var p Pool
	defer p.Close()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			_ = p.Try(func() error { return nil })
		}
	})
}
