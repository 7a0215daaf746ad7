package storage

// BodyScanner is a Log that reads the bodies of many entities faster than Load.
type BodyScanner interface {
	// ScanBodies visits the latest durable body records of entities, without tombstones and pending records. The
	// entities must be sorted, and visit gets their indexes in this order. The bytes are valid only during visit.
	ScanBodies(entities []string, visit func(entity int, at Offset, r Record)) error
}
