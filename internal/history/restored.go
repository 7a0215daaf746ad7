package history

// NewerAtBroker is the Detail of the Reset with which a restored group continues from the broker's offsets.
const NewerAtBroker = "the broker had newer offsets after a restore"
