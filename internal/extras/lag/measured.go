package lag

// Measured returns the lag of one partition from numbers that the caller has found. The age is in milliseconds.
func Measured(records, age int64, hasAge bool) Total {
	switch {
	case records <= 0:
		return Total{partitions: 1}
	case !hasAge:
		age = unknownAge
	}
	return Total{partitions: 1, records: records, age: age}
}
