package slow

import (
	"flag"
	"runtime"
	"strconv"
)

// Overlap lets at least n parallel tests run at once, for a package whose tests mostly wait. Call it in TestMain. The flag
// -parallel overrides it.
func Overlap(n int) {
	_ = flag.Set("test.parallel", strconv.Itoa(max(n, runtime.GOMAXPROCS(0)))) // package testing has defined the flag
}
