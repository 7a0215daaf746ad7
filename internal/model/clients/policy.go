package clients

// Outcome says what kcoord does with a request in an old version that Kafka 4 has removed.
type Outcome string

// The outcomes of the policies allow, warn and deny.
const (
	Allowed Outcome = "allowed"
	Warned  Outcome = "warned" // allowed, with a warning in the log
	Denied  Outcome = "denied"
)

// Policy decides whether kcoord serves the old request versions that Kafka 4 has removed. Its values are "allow", "warn" and
// "deny". The zero Policy allows all requests.
type Policy struct {
	Default string            // the setting legacy.clients
	ByID    map[string]string // exceptions by client id, from the setting legacy.clients.ids
}

// Decide returns how the policy treats old requests from the given client id.
func (p Policy) Decide(id string) Outcome {
	policy, isException := p.ByID[id]
	if !isException {
		policy = p.Default
	}
	switch policy {
	case "deny":
		return Denied
	case "warn":
		return Warned
	}
	return Allowed
}
