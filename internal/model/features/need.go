package features

// Need says how many of kcoord's groups or transactional ids need a feature that the cluster has turned off.
type Need struct {
	Feature string
	// Affected is 0 if the feature is on, or if nothing needs it. The other fields are then empty.
	Affected int
	Names    []string // the first few of the affected groups or transactional ids
	Text     string   // the problem and its remedy, in whole sentences
	Command  string   // the command that turns the feature on; empty if the brokers do not support the feature
}
