package workarounds

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The traits of a client. One that has sent no ApiVersions has none.
const (
	// guarded: the library names itself, and test/survival shows that it survives the guard against late requests.
	guarded uint32 = 1 << iota
	// needsReset excludes sarama, whose admin client retries only after an orderly close.
	needsReset
	// needsStandbys is not the default, because clients reconnect whenever another gateway gives a broker another address.
	needsStandbys
	isLibrdkafka
	// resemblesLibrdkafka: the name is unknown, and all requests so far had librdkafka's versions.
	resemblesLibrdkafka
)

// recognize returns the traits that an ApiVersions request shows.
func recognize(software, clientID string) uint32 {
	switch {
	case software == "apache-kafka-java":
		return guarded | needsStandbys
	case software == "kgo":
		return guarded | needsReset
	case software == "sarama":
		return guarded
	case strings.Contains(software, "rdkafka"), strings.HasPrefix(software, "confluent-kafka"):
		return guarded | isLibrdkafka
	case software == "" && strings.HasPrefix(clientID, "aiokafka-"): // it names itself only in its default client id
		return guarded | needsStandbys
	case software == "", software == "kafka-python":
		return needsStandbys
	}
	return needsReset | resemblesLibrdkafka // applications can rename franz-go and librdkafka
}

// isNewerThanLibrdkafka reports whether librdkafka never sends a request in this version. Its workarounds could harm other
// libraries, because some look up the coordinator before each request, and retry neither that nor an EndTxn.
func isNewerThanLibrdkafka(key kmsg.Key, version int16) bool {
	switch key {
	case kmsg.ApiVersions:
		return version > 3
	case kmsg.FindCoordinator:
		return version > 2
	case kmsg.AddOffsetsToTxn:
		return version > 0
	}
	return false
}
