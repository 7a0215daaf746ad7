package history

import (
	"strings"
	"time"
)

// StreamsTopic is an internal topic of a Kafka Streams application. Its times say when kcoord noticed that the topic had appeared
// or disappeared, which may be later than the change itself.
type StreamsTopic struct {
	ID     [16]byte
	SeenAt time.Time // when kcoord first saw the topic with this id
	GoneAt time.Time // zero while the topic exists
	// FormerGoneAt is the GoneAt of the previous topic with this name, or zero.
	FormerGoneAt time.Time
}

// IsStreamsTopic reports whether a name has the suffix of an internal Kafka Streams topic, which kafka-streams-application-reset
// would delete. The names of such topics also begin with the group's id and a hyphen.
func IsStreamsTopic(name string) bool {
	for _, suffix := range [...]string{"-changelog", "-repartition", "-subscription-registration-topic", "-subscription-response-topic"} {
		if strings.HasSuffix(name, suffix) {
			return true
		}
	}
	return strings.HasSuffix(name, "-topic") && strings.Contains(name, "-KTABLE-FK-JOIN-SUBSCRIPTION-")
}
