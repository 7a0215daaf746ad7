package history

// LogSample holds the start and end offsets of a topic's partitions at one point in time.
type LogSample struct {
	At      int64    // in milliseconds since 1970
	TopicID [16]byte // zero: unknown
	// Starts and Ends contain one offset for each partition, indexed by partition number. An offset is None if the broker has not
	// answered.
	Starts, Ends []int64
}
