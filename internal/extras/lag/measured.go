package lag

// Measured returns the Total of one partition whose lag in records the caller already knows. The age is in milliseconds, and is
// used only if hasAge is true.
func Measured(records, age int64, hasAge bool) Total {
	switch {
	case records <= 0:
		return Total{partitions: 1}
	case !hasAge:
		age = unknownAge
	}
	return Total{partitions: 1, records: records, age: age}
}
