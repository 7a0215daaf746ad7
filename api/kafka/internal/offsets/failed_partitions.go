package offsets

import "slices"

// failure is a partition that kcoord refuses without asking the coordinator. If empty is true, the failure stands for a topic
// that the request lists without partitions.
type failure struct {
	topic     string
	id        [16]byte
	partition int32
	code      int16
	empty     bool
}

// topicName identifies a topic in a response: by id in versions with ids, and by name in the others.
type topicName struct {
	topic string
	id    [16]byte
}

// mergeFailures adds failures to a response. As in Kafka, refused partitions come first, and each topic appears once.
//
// T and P are the response's types for a topic and a partition. newTopic and newPartition build them from a failure.
// The function access returns the name of a topic and its partitions.
func mergeFailures[T, P any](
	failures []failure, response []T, newTopic func(*failure) T, newPartition func(*failure) P, access func(*T) (topicName, *[]P),
) []T {
	topics, index := make([]T, 0, len(response)+1), make(map[topicName]int, len(response)+1)
	// add appends a topic to the response and returns its partitions. If the response already has a topic with this name, add
	// returns the partitions of that topic instead.
	add := func(t T) (partitions *[]P, exists bool) {
		n := len(topics)
		topics = append(topics, t)
		name, partitions := access(&topics[n])
		i, exists := index[name]
		if !exists {
			index[name] = n
			return partitions, false
		}
		topics = topics[:n]
		_, partitions = access(&topics[i])
		return partitions, true
	}
	for len(failures) > 0 {
		n := sameTopic(failures)
		partitions, _ := add(newTopic(&failures[0]))
		*partitions = slices.Grow(*partitions, n)
		for i := range failures[:n] {
			if !failures[i].empty {
				*partitions = append(*partitions, newPartition(&failures[i]))
			}
		}
		failures = failures[n:]
	}
	for i := range response {
		if partitions, exists := add(response[i]); exists {
			_, more := access(&response[i])
			*partitions = append(*partitions, *more...)
		}
	}
	return topics
}

// sameTopic returns how many failures at the start of the list have the same topic as the first one.
func sameTopic(failures []failure) int {
	n := 1
	for n < len(failures) && failures[n].topic == failures[0].topic && failures[n].id == failures[0].id {
		n++
	}
	return n
}
