package admin

import "github.com/kcoord/kcoord/api/admin/internal/inspect"

// The owners of groups and transactional ids, as the API names them.
const (
	OwnerKcoord = "kcoord"
	OwnerBroker = "broker"
)

// AtBroker returns the error text with which the API says that the broker, and not kcoord, owns a group or transactional id.
func AtBroker(id string, isTxn bool) string {
	return inspect.AtBrokerError{ID: id, IsTxn: isTxn}.Error()
}

// ownerName returns the API's name for the owner of a group or transactional id.
func ownerName(isAtBroker bool) string {
	if isAtBroker {
		return OwnerBroker
	}
	return OwnerKcoord
}
