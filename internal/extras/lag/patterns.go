package lag

import (
	"sync"

	"github.com/kcoord/kcoord/internal/topicregex"
)

// maxCompiled limits the memory of the compiled patterns.
const maxCompiled = 128

// compiled caches the compiled patterns for all groups and computations. Compiling a pattern costs more than all other work for a
// group's lag.
var compiled struct {
	sync.Mutex
	byPattern map[string]*topicregex.Regex // nil for a pattern that does not compile
}

// mayMatch reports whether a subscription pattern may match a topic. It returns true if the pattern does not compile, because a
// broker may accept patterns that kcoord does not.
func mayMatch(pattern, topic string) bool {
	regex := compile(pattern)
	return regex == nil || regex.Match(topic)
}

func compile(pattern string) *topicregex.Regex {
	compiled.Lock()
	defer compiled.Unlock()
	if regex, isKnown := compiled.byPattern[pattern]; isKnown {
		return regex
	}
	if compiled.byPattern == nil || len(compiled.byPattern) == maxCompiled {
		compiled.byPattern = map[string]*topicregex.Regex{}
	}
	regex, _ := topicregex.Compile(pattern)
	compiled.byPattern[pattern] = regex
	return regex
}
